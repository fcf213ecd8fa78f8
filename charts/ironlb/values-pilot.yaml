# A pilot beside MetalLB (docs/other-load-balancers.md). Set eips.pilot.spec.address to a range that is in no pool of MetalLB.

# Give the pilot's Services ironlb's class. MetalLB ignores them, and ironlb writes only those with its class or annotation.
serviceSelection: annotated

eips:
  pilot:
    spec: {protocol: layer2}

controller:
  # No pod is preempted for the pilot.
  priorityClassName: ""

speaker:
  priorityClassName: ""
  nodeSelector: {ironlb-pilot: "true"}
  # Without NET_ADMIN: no nftables rules, no changes of conntrack, and a cordon moves no address.
  nftables: {enabled: false}
  # Without SYS_NICE.
  realtime: false
