# Tests of the alerts for `promtool test rules`. tests/monitoring/check.sh runs them.
#
# Each test has series that must fire its alert, and similar ones that must not. It compares all alerts that fire.
rule_files: [../../charts/ironlb/files/alerts.yaml]
evaluation_interval: 30s
tests:
  - name: a Service waits, but not while it gets its address
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_services_waiting{service_namespace="shop", reason="NoFreeAddress"}', values: 2x30}
      - {series: 'ironlb_services_waiting{service_namespace="shop", reason="StatusNotWritten"}', values: _x8 1 stale}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceWaiting", severity="warning", service_namespace="shop", reason="NoFreeAddress"}
            value: 1

  - name: an address is not announced or not answered, and a change of the leader does not delay the alert
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="shop", reason="NoArpReply", pod="one"}', values: 1 1 stale}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="shop", reason="NoArpReply", pod="two"}', values: _ _ 1x9}
      - {series: 'ironlb_addresses_unannounced{eip="b", service_namespace="shop", reason="BgpSessionDown"}', values: 1x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="shop", reason="NoEndpoints"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30s
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbAddressUnreachable", severity="critical", eip="a", reason="NoArpReply"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbAddressUnreachable", severity="critical", eip="b", reason="BgpSessionDown"}
            value: 1

  - name: the state of an address is unknown
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_addresses_unknown{eip="a", service_namespace="shop", reason="ApiServerUnreachable"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbAddressUnknown", severity="warning", eip="a", reason="ApiServerUnreachable"}
            value: 1

  - name: another host uses an address
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_eip_conflicts{eip="a"}', values: 1x30}
      - {series: 'ironlb_eip_conflicts{eip="b"}', values: 0x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbAddressConflict", severity="warning", eip="a"}
            value: 1

  - name: an Eip is nearly full, and not by design or by reservations
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_eip_addresses{eip="low", family="IPv4"}', values: 20x30}
      - {series: 'ironlb_eip_addresses_reserved{eip="low", family="IPv4"}', values: 0x30}
      - {series: 'ironlb_eip_addresses_free{eip="low", family="IPv4"}', values: 2x30}
      - {series: 'ironlb_eip_full_by_design{eip="low", family="IPv4"}', values: 0x30}
      - {series: 'ironlb_eip_addresses{eip="single", family="IPv4"}', values: 1x30}
      - {series: 'ironlb_eip_addresses_reserved{eip="single", family="IPv4"}', values: 0x30}
      - {series: 'ironlb_eip_addresses_free{eip="single", family="IPv4"}', values: 0x30}
      - {series: 'ironlb_eip_full_by_design{eip="single", family="IPv4"}', values: 1x30}
      - {series: 'ironlb_eip_addresses{eip="reserved", family="IPv4"}', values: 100x30}
      - {series: 'ironlb_eip_addresses_reserved{eip="reserved", family="IPv4"}', values: 80x30}
      - {series: 'ironlb_eip_addresses_free{eip="reserved", family="IPv4"}', values: 5x30}
      - {series: 'ironlb_eip_full_by_design{eip="reserved", family="IPv4"}', values: 0x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbEipNearlyFull", severity="warning", eip="low", family="IPv4"}
            value: 1

  - name: an administrator's object has a problem
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_objects_with_problems{kind="BgpPeer", reason="InvalidField"}', values: 1x30}
      - {series: 'ironlb_objects_with_problems{kind="BgpPeer", reason="PlaintextPassword"}', values: 1x30}
      - {series: 'ironlb_objects_with_problems{kind="Eip", reason="EipOverlap"}', values: 1x30}
      - {series: 'ironlb_objects_with_problems{kind="Service", reason="InvalidField"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbObjectInvalid", severity="warning", kind="BgpPeer", reason="InvalidField"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbObjectInvalid", severity="warning", kind="Eip", reason="EipOverlap"}
            value: 1

  - name: no controller leads for long, also if none runs
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1 0 0 1 0x6 stale}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 3m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m30s
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbNoLeader", severity="critical"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbNoLeader", severity="critical"}
            value: 1

  - name: a pod does not answer, but not while it starts
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'up{app_kubernetes_io_name="ironlb", pod="broken"}', values: 0x30}
      - {series: 'up{app_kubernetes_io_name="ironlb", pod="new"}', values: _x10 0 0 0 1x9}
      - {series: 'up{app_kubernetes_io_name="other", pod="other"}', values: 0x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbPodDown", severity="warning", pod="broken"}
            value: 1

  - name: the report of a speaker has expired
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_state{speaker="n1", state="NotReady"}', values: 1x30}
      - {series: 'ironlb_speaker_state{speaker="n2", state="Ready"}', values: 1x30}
      - {series: 'ironlb_speaker_state{speaker="windows", state="Absent"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbSpeakerMissing", severity="warning", speaker="n1"}
            value: 1

  - name: no node has a speaker
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_state{speaker="n1", state="Absent"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbNoSpeaker", severity="critical"}
            value: 1

  - name: a speaker has old objects for longer than the API server needs to restart
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_objects_age_seconds{speaker="n1"}', values: 0+30x30}
      - {series: 'ironlb_objects_age_seconds{speaker="n2"}', values: 0x7 30 60 90 0}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbObjectsOutOfDate", severity="warning", speaker="n1"}
            value: 1

  - name: a speaker has a warning
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_condition{speaker="n1", condition="StrictArpDisabled", reason="StrictArpDisabled"}', values: 1x30}
      - {series: 'ironlb_speaker_condition{speaker="n1", condition="GatewayUnusable", reason="GatewayUnusable"}', values: 1x30}
      - {series: 'ironlb_speaker_condition{speaker="n1", condition="AsymmetricRouting", reason="AsymmetricRouting"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbSpeakerWarning", severity="warning", speaker="n1", condition="GatewayUnusable", reason="GatewayUnusable"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbSpeakerWarning", severity="warning", speaker="n1", condition="StrictArpDisabled", reason="StrictArpDisabled"}
            value: 1

  - name: a BGP session is down, but not while its speaker restarts
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_bgp_session_up{speaker="n1", peer="r"}', values: 0x30}
      - {series: 'ironlb_speaker_bgp_session_up{speaker="n2", peer="r"}', values: 1x8 0 0 1}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbBgpSessionDown", severity="warning", speaker="n1", peer="r"}
            value: 1

  - name: a BGP session goes down every minute
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_bgp_session_flaps_total{speaker="n1", peer="r"}', values: 0+0.5x30}
      - {series: 'ironlb_speaker_bgp_session_flaps_total{speaker="n2", peer="r"}', values: 0x9 1 2x20}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbBgpSessionFlapping", severity="warning", speaker="n1", peer="r"}
            value: 1

  - name: an unusable password fires one alert for all nodes at once
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_bgp_password_unusable{speaker="n1", peer="r"}', values: _x10 1x10}
      - {series: 'ironlb_speaker_bgp_password_unusable{speaker="n2", peer="r"}', values: _x10 1x10}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbBgpPasswordUnusable", severity="warning", peer="r"}
            value: 1

  - name: BFD is down
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_bfd_up{speaker="n1", peer="r"}', values: 0x30}
      - {series: 'ironlb_speaker_bfd_up{speaker="n2", peer="r"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbBfdDown", severity="warning", speaker="n1", peer="r"}
            value: 1

  - name: a tenant that changes or chooses its address, or places its pods, fires no critical alert
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="ci", reason="NotYetAnnounced"}', values: 2x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="ci", reason="NoLocalEndpoint"}', values: 2x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="ci", reason="MultipleResponders"}', values: 2x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="ci", reason="WrongResponder"}', values: 2x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="ci", reason="RejectedByPolicy"}', values: 2x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="ci", reason="NoMatchingEip"}', values: 2x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="ci", reason="InfrastructureAddress"}', values: 2x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceNotAnnounced", severity="warning", service_namespace="ci", reason="NotYetAnnounced"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceNotAnnounced", severity="warning", service_namespace="ci", reason="NoLocalEndpoint"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceNotAnnounced", severity="warning", service_namespace="ci", reason="MultipleResponders"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceNotAnnounced", severity="warning", service_namespace="ci", reason="WrongResponder"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceNotAnnounced", severity="warning", service_namespace="ci", reason="RejectedByPolicy"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceNotAnnounced", severity="warning", service_namespace="ci", reason="NoMatchingEip"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceNotAnnounced", severity="warning", service_namespace="ci", reason="InfrastructureAddress"}
            value: 1

  - name: the wait for OpenELB is a warning, and an address without a BGP session is critical
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_addresses_unannounced{eip="a", service_namespace="ci", reason="OpenElbRunning"}', values: 1x30}
      - {series: 'ironlb_addresses_unannounced{eip="b", service_namespace="ci", reason="BgpSessionDown"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceNotAnnounced", severity="warning", service_namespace="ci", reason="OpenElbRunning"}
            value: 1
          - labels: ALERTS{alertstate="firing", alertname="IronlbAddressUnreachable", severity="critical", eip="b", reason="BgpSessionDown"}
            value: 1

  - name: another Service lists an address in its externalIPs
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_services_assigned{service_namespace="shop", reason="ExternalIpConflict"}', values: 1x30}
      - {series: 'ironlb_services_assigned{service_namespace="shop", reason="Shared"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbServiceClash", severity="warning", service_namespace="shop", reason="ExternalIpConflict"}
            value: 1

  - name: the reports of all speakers have expired
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_state{speaker="n1", state="NotReady"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbNoSpeaker", severity="critical"}
            value: 1

  - name: the new speaker of a node does not start
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_build_info{version="1", commit="a", speaker="n1", pod="old"}', values: 1x30}
      - {series: 'ironlb_build_info{version="1", commit="a", speaker="n1", pod="new"}', values: 1x30}
      - {series: 'ironlb_build_info{version="1", commit="a", speaker="n2", pod="other"}', values: 1x30}
      - {series: 'ironlb_build_info{version="1", commit="a", pod="controller-1"}', values: 1x30}
      - {series: 'ironlb_build_info{version="1", commit="a", pod="controller-2"}', values: 1x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbUpgradeStuck", severity="warning", speaker="n1"}
            value: 1

  - name: kube-proxy stops, also on the only node, in a cluster that has it
    interval: 30s
    input_series:
      - {series: 'ironlb_controller_leading', values: 1x30}
      - {series: 'ironlb_speaker_kube_proxy_up{speaker="n1"}', values: 1 0x29}
      - {series: 'ironlb_speaker_kube_proxy_up{speaker="n1", cluster="cilium"}', values: 0x30}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: ALERTS{alertstate="firing", alertname="IronlbKubeProxyDown", severity="critical", speaker="n1"}
            value: 1
