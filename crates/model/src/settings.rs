//! Settings of the command line that are the same in the whole cluster.

use crate::well_known::LOAD_BALANCER_CLASS;
use crate::{OptIn, Service};

/// Which Services are ours if they have neither class nor annotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum ServiceSelection {
    /// None (OpenELB's rule).
    Annotated,
    /// All Services of type LoadBalancer.
    #[default]
    All,
}

/// The rule that decides whether a Service is ours. The first rule that applies wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SelectionRule {
    /// `spec.type` is not `LoadBalancer`.
    Type,
    /// `spec.loadBalancerClass`.
    Class,
    /// Annotation `lb.kubesphere.io/v1alpha1`.
    Annotation,
    /// `--service-selection`.
    Selection,
}

/// Settings that decisions depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// `--load-balancer-class`: one class, or several with commas between them.
    pub load_balancer_class: String,
    /// `--service-selection`.
    pub service_selection: ServiceSelection,
}

impl Settings {
    /// The classes of our Services.
    pub fn classes(&self) -> impl Iterator<Item = &str> {
        self.load_balancer_class.split(',')
    }

    /// The class that messages recommend for a new Service.
    #[must_use]
    pub fn first_class(&self) -> &str {
        self.classes().next().unwrap_or_default()
    }

    /// True if ironlb serves this Service: the settings select it, or it has an address from ironlb and its owner has
    /// not opted out since.
    #[must_use]
    pub fn serves(&self, service: &Service) -> bool {
        let (_, is_selected) = self.judge(service);
        is_selected || (service.has_address_from_ironlb() && !service.has_opted_out())
    }

    /// The rule that decides, and whether the settings select the Service.
    #[must_use]
    pub fn judge(&self, service: &Service) -> (SelectionRule, bool) {
        if !service.is_load_balancer {
            return (SelectionRule::Type, false);
        }
        match (&service.load_balancer_class, service.opt_in) {
            (Some(class), _) => (SelectionRule::Class, self.classes().any(|own| own == class)),
            (None, OptIn::Ours | OptIn::OpenElb) => (SelectionRule::Annotation, true),
            (None, OptIn::Mistaken | OptIn::Other) => (SelectionRule::Annotation, false),
            (None, OptIn::Absent) => (SelectionRule::Selection, self.service_selection == ServiceSelection::All),
        }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self { load_balancer_class: LOAD_BALANCER_CLASS.to_owned(), service_selection: ServiceSelection::default() }
    }
}
