//! Converts between the faults of a node and their fields, which a Speaker and a SpeakerSummary both have.

use ironlb_model::{IpFamily, NodeFault, NodeFaults};

use crate::service::family_of;

/// The fields of a status that show [`NodeFaults`]. An empty list is `None`.
#[derive(Debug, Default)]
pub struct FaultFields {
    pub kube_proxy_answers: Option<bool>,
    pub missing_proxy_rules: Option<Vec<String>>,
    pub ip_forwarding_disabled: Option<Vec<String>>,
}

impl From<&NodeFaults> for FaultFields {
    fn from(faults: &NodeFaults) -> Self {
        let add =
            |list: &mut Option<Vec<String>>, family: IpFamily| list.get_or_insert_default().push(family.to_string());

        let mut fields =
            Self { kube_proxy_answers: faults.has_healthy_kube_proxy().then_some(true), ..Self::default() };
        for fault in faults.iter() {
            match fault {
                NodeFault::MissingProxyRules(family) => add(&mut fields.missing_proxy_rules, family),
                NodeFault::IpForwardingDisabled(family) => add(&mut fields.ip_forwarding_disabled, family),
                NodeFault::KubeProxyDown => fields.kube_proxy_answers = Some(false),
            }
        }
        fields
    }
}

impl From<FaultFields> for NodeFaults {
    fn from(FaultFields { kube_proxy_answers, missing_proxy_rules, ip_forwarding_disabled }: FaultFields) -> Self {
        let families = |list: Option<Vec<String>>| list.into_iter().flatten().filter_map(|text| family_of(&text));

        let mut faults = Self::with_kube_proxy(kube_proxy_answers);
        faults.extend(families(missing_proxy_rules).map(NodeFault::MissingProxyRules));
        faults.extend(families(ip_forwarding_disabled).map(NodeFault::IpForwardingDisabled));
        faults
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::IpFamily::{V4, V6};

    use super::*;

    #[test]
    fn each_fault_has_its_field_and_is_read_again() {
        for answers in [None, Some(false), Some(true)] {
            let mut faults = NodeFaults::with_kube_proxy(answers);
            faults.extend([V6, V4].map(NodeFault::MissingProxyRules));
            faults.extend([NodeFault::IpForwardingDisabled(V6)]);

            let fields = FaultFields::from(&faults);

            assert_eq!(fields.kube_proxy_answers, answers);
            assert_eq!(fields.missing_proxy_rules, Some(vec!["IPv4".to_owned(), "IPv6".to_owned()]));
            assert_eq!(fields.ip_forwarding_disabled, Some(vec!["IPv6".to_owned()]));
            assert_eq!(NodeFaults::from(fields), faults);
        }
    }
}
