# All optional parts are switched off.
image: {repository: localhost/ironlb/ironlb}
crds: {apply: false}
otherLoadBalancerNamespaces: []
aggregateToView: false
controller: {nodeSelector: {}, tolerations: []}
speaker: {passwordSecrets: [], nodeSelector: {}, tolerations: []}
