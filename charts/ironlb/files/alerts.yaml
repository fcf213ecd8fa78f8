# The alerts of ironlb, as a rule file for Prometheus. The chart makes a PrometheusRule of it. docs/monitoring.md says how to use both.
#
# `max by` drops the labels of the pod, so an alert stays the same after a change of the leader or an upgrade. It keeps `cluster` and
# `namespace`, by which many sites route their alerts. Each `for` is longer than an upgrade or a failover needs.
groups:
  - name: ironlb
    rules:
      - alert: IronlbServiceWaiting
        expr: max by (cluster, namespace, service_namespace, reason) (ironlb_services_waiting) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A Service is waiting for an address.
          description: >-
            Services in namespace {{ $labels.service_namespace }} that are waiting for an address, with reason {{ $labels.reason }}:
            {{ $value }}. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbservicewaiting
      # No tenant may fire a critical alert. So the reasons that the owner of a Service can cause belong to the next alert: by its
      # pods, its traffic policy, the address that it requests, or an address that it brings from another load balancer.
      # So does OpenElbRunning: OpenELB normally serves these addresses, but ironlb cannot know that.
      - alert: IronlbAddressUnreachable
        expr: |-
          max by (cluster, namespace, eip, reason) (sum without (service_namespace) (
            ironlb_addresses_unannounced{reason!~"NoEndpoints|NotYetAnnounced|NotAnnounced|NoLocalEndpoint|AddressConflict|PortConflict|MultipleResponders|WrongResponder|RejectedByPolicy|NoMatchingEip|InfrastructureAddress|OpenElbRunning"}
          ))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: An address is not announced or is not responding.
          description: >-
            Addresses{{ with $labels.eip }} of Eip {{ . }}{{ end }} that may be unreachable, with reason {{ $labels.reason }}:
            {{ $value }}. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbaddressunreachable
      # A Service without ready pods (NoEndpoints) is a matter of its application, which may be scaled to zero on purpose.
      - alert: IronlbServiceNotAnnounced
        expr: |-
          max by (cluster, namespace, service_namespace, reason) (sum without (eip) (
            ironlb_addresses_unannounced{reason=~"NotYetAnnounced|NotAnnounced|NoLocalEndpoint|AddressConflict|PortConflict|MultipleResponders|WrongResponder|RejectedByPolicy|NoMatchingEip|InfrastructureAddress|OpenElbRunning"}
          ))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: ironlb does not announce the address of a Service.
          description: >-
            Addresses in namespace {{ $labels.service_namespace }} that are not announced, with reason {{ $labels.reason }}:
            {{ $value }}. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbservicenotannounced
      - alert: IronlbServiceClash
        expr: max by (cluster, namespace, service_namespace, reason) (ironlb_services_assigned{reason=~"InfrastructureAddress|PortConflict|ExternalIpConflict"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Another Service or host may be receiving a Service's traffic.
          description: >-
            Services in namespace {{ $labels.service_namespace }} whose traffic may go elsewhere, with reason {{ $labels.reason }}:
            {{ $value }}. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbserviceclash
      - alert: IronlbAddressUnknown
        expr: max by (cluster, namespace, eip, reason) (sum without (service_namespace) (ironlb_addresses_unknown))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: ironlb cannot tell whether an address is announced.
          description: >-
            Addresses{{ with $labels.eip }} of Eip {{ . }}{{ end }} in an unknown state, with reason {{ $labels.reason }}: {{ $value }}.
            Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbaddressunknown
      - alert: IronlbAddressConflict
        expr: max by (cluster, namespace, eip) (ironlb_eip_conflicts) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A host outside the cluster is using an address from an Eip.
          description: >-
            Addresses of Eip {{ $labels.eip }} in use by another host: {{ $value }}. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbaddressconflict
      # The chart puts the Eips of its value ignoredEips into the empty expression.
      - alert: IronlbEipNearlyFull
        expr: |-
          max by (cluster, namespace, eip, family) (
            ironlb_eip_addresses_free / (ironlb_eip_addresses - ironlb_eip_addresses_reserved) <= 0.1
            and ironlb_eip_full_by_design{eip!~""} == 0
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An Eip is nearly full.
          description: >-
            {{ $value | humanizePercentage }} of the {{ $labels.family }} addresses of Eip {{ $labels.eip }} are free. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbeipnearlyfull
      # Tenants own the Services. A problem that keeps an address from a Service fires IronlbServiceWaiting.
      - alert: IronlbObjectInvalid
        expr: |-
          max by (cluster, namespace, kind, reason) (
            ironlb_objects_with_problems{kind!="Service", reason=~"InvalidField|EipOverlap|DuplicateRouterId"}
          ) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: An object is invalid.
          description: >-
            Objects of kind {{ $labels.kind }} with reason {{ $labels.reason }}: {{ $value }}. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbobjectinvalid
      - alert: IronlbNoLeader
        expr: absent(ironlb_controller_leading == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The controller has no leader.
          description: >-
            No leader is elected, or Prometheus cannot scrape the leader. Without a leader, new Services get no address, and the alerts
            about Services and addresses cannot fire. Check the pods of the Deployment ironlb-controller.
          runbook_url: docs/troubleshooting.md#ironlbnoleader
      # Also finds a speaker that never started, of which the controller knows nothing.
      - alert: IronlbPodDown
        expr: max by (cluster, namespace, pod, instance) (up{app_kubernetes_io_name="ironlb"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape an ironlb pod.
          description: >-
            Pod {{ $labels.pod }} ({{ $labels.instance }}) is not running, or a firewall is blocking its metrics port. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbpoddown
      # Both pods of a node have its address, so the speaker that runs also answers the scrapes of the other pod.
      - alert: IronlbUpgradeStuck
        expr: count by (cluster, namespace, speaker) (max by (cluster, namespace, speaker, pod) (ironlb_build_info{speaker!=""})) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A speaker upgrade is stuck.
          description: >-
            Node {{ $labels.speaker }} has two speaker pods. The new one is probably failing to start. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbupgradestuck
      - alert: IronlbNoSpeaker
        expr: count by (cluster, namespace) (ironlb_speaker_state) unless count by (cluster, namespace) (ironlb_speaker_state{state="Ready"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No speaker is ready.
          description: >-
            No node has a ready speaker, so addresses are probably not being announced. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbnospeaker
      # A node that never had a speaker may be left out on purpose.
      - alert: IronlbSpeakerMissing
        expr: max by (cluster, namespace, speaker) (ironlb_speaker_state{state="NotReady"})
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: A speaker is missing.
          description: >-
            The speaker on node {{ $labels.speaker }} is not reporting its status. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbspeakermissing
      # The second line keeps the alert silent in a cluster without kube-proxy.
      - alert: IronlbKubeProxyDown
        expr: |-
          max by (cluster, namespace, speaker) (ironlb_speaker_kube_proxy_up) == 0
          and on (cluster, namespace) max by (cluster, namespace) (max_over_time(ironlb_speaker_kube_proxy_up[1d])) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: kube-proxy is unhealthy on a node.
          description: >-
            kube-proxy on node {{ $labels.speaker }} is failing its health check, so the node may send connections to deleted pods. Run
            ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbkubeproxydown
      - alert: IronlbObjectsOutOfDate
        expr: max by (cluster, namespace, speaker, instance) (ironlb_objects_age_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A speaker or controller has a stale cache.
          description: >-
            The objects cached by {{ with $labels.speaker }}the speaker on node {{ . }}{{ else }}the controller {{ $labels.instance }}{{ end }}
            are {{ $value | humanizeDuration }} old, because it cannot read them from the API server. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbobjectsoutofdate
      # ApiServerUnreachable fires IronlbObjectsOutOfDate. AsymmetricRouting concerns only clients that the site may not have.
      # NftablesRulesMissing is permanent without kube-proxy or on an old kernel, and all addresses work. So is PingsUnanswered behind a firewall.
      - alert: IronlbSpeakerWarning
        expr: max by (cluster, namespace, speaker, condition, reason) (ironlb_speaker_condition{condition!~"ApiServerUnreachable|AsymmetricRouting|NftablesRulesMissing|PingsUnanswered"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A speaker reports a problem with its node or LAN.
          description: >-
            Speaker {{ $labels.speaker }} has the condition {{ $labels.condition }} with reason {{ $labels.reason }}. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbspeakerwarning
      - alert: IronlbBgpSessionDown
        expr: max by (cluster, namespace, speaker, peer) (ironlb_speaker_bgp_session_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A BGP session is down.
          description: >-
            Node {{ $labels.speaker }} has no session with BgpPeer {{ $labels.peer }}. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbbgpsessiondown
      # Such a session is never down long enough for IronlbBgpSessionDown.
      - alert: IronlbBgpSessionFlapping
        expr: max by (cluster, namespace, speaker, peer) (increase(ironlb_speaker_bgp_session_flaps_total[10m])) > 4
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A BGP session is flapping.
          description: >-
            The session of node {{ $labels.speaker }} with BgpPeer {{ $labels.peer }} went down about {{ $value | printf "%.0f" }} times
            in 10 minutes. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbbgpsessionflapping
      # It has no delay, because the next restart of a speaker ends a session.
      - alert: IronlbBgpPasswordUnusable
        expr: max by (cluster, namespace, peer) (ironlb_speaker_bgp_password_unusable)
        labels: {severity: warning}
        annotations:
          summary: The Secret with a BGP password is unusable.
          description: >-
            The speakers cannot read the password of BgpPeer {{ $labels.peer }}, so a speaker that restarts loses its session.
            Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbbgppasswordunusable
      - alert: IronlbBfdDown
        expr: max by (cluster, namespace, speaker, peer) (ironlb_speaker_bfd_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A BFD session is down.
          description: >-
            BFD between node {{ $labels.speaker }} and BgpPeer {{ $labels.peer }} is not up. Run ironlb doctor.
          runbook_url: docs/troubleshooting.md#ironlbbfddown
