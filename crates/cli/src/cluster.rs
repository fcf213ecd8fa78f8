//! The connection to a cluster, and the settings of its controller.

use std::path::PathBuf;

use anyhow::Context;
use clap::Parser;
use ironlb_k8s::client::WatchError;
use ironlb_k8s::read_once::{self, ClusterView};
use ironlb_k8s::{Clients, ClusterArgs, Selection, Source, TrustedNamespaces};
use ironlb_model::well_known::USUAL_NAMESPACES;
use ironlb_model::{Controller, Missing, Part, ServiceSelection, Settings};
use jiff::Timestamp;
use kube::Client;

use crate::VERSION;
use crate::output::Screen;

/// Which cluster to read, and with which user. As in kubectl, these flags can also come before the command.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Kubeconfig {
    /// Path to the kubeconfig file. Defaults to KUBECONFIG, ~/.kube/config, or the pod's service account.
    #[arg(long, global = true, value_name = "PATH")]
    kubeconfig: Option<PathBuf>,

    /// The kubeconfig context to use. Defaults to the current context.
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,

    /// ironlb's namespace, needed only if you are not allowed to search for it. The command always covers the whole
    /// cluster.
    #[arg(long, short, global = true, value_name = "NAMESPACE")]
    namespace: Option<String>,
}

impl Kubeconfig {
    /// Sends no request.
    pub(crate) async fn clients(&self) -> anyhow::Result<Clients> {
        let source = Source { kubeconfig: self.kubeconfig.clone(), context: self.context.clone() };
        Ok(Clients::connect(&source).await?)
    }

    pub(crate) fn has_context(&self) -> bool {
        self.context.is_some()
    }
}

/// The API server answers no request, so a command has nothing to show.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot use the API server {server}: {error}")]
pub(crate) struct Unreachable {
    pub(crate) server: String,
    pub(crate) error: String,
}

impl Unreachable {
    /// Fails early, because each of the many requests of a command would wait for its own timeout.
    pub(crate) async fn check(clients: &Clients, is_final: fn(&WatchError) -> bool) -> Result<(), Self> {
        // It takes two failures, because one of several API servers may be down.
        if clients.outage().await.as_ref().is_some_and(is_final)
            && let Some(error) = clients.outage().await.filter(is_final)
        {
            return Err(Self { server: clients.server.clone(), error: error.to_string() });
        }
        Ok(())
    }

    /// Fails if the Services are `missing` for another reason than the user's permissions. An API server without etcd
    /// passes [`Self::check`].
    pub(crate) fn check_result(clients: &Clients, missing: &[Missing]) -> Result<(), Self> {
        match missing.iter().find(|missing| missing.part == Part::Services && !missing.is_forbidden) {
            Some(missing) => Err(Self { server: clients.server.clone(), error: missing.to_string() }),
            None => Ok(()),
        }
    }
}

/// The first line of `doctor` and `status`, which tells a later reader where and when the command ran.
pub(crate) fn heading(clients: &Clients, now: Timestamp) -> Screen {
    let server = &clients.server;
    let cluster =
        clients.context.as_ref().map_or(format!("Server {server}"), |name| format!("Context {name} ({server})"));
    Screen::of(&format!("{cluster}, ironlb {VERSION}, {now:.0}"))
}

/// A cluster, and the settings that replace those of its controller.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Connection {
    #[command(flatten)]
    cluster: Kubeconfig,

    /// Assume that the controller uses this class. Defaults to the class of the running controller.
    #[arg(long, hide = true, value_name = "CLASS")]
    load_balancer_class: Option<String>,

    /// Assume that the controller uses this selection. Defaults to the selection of the running controller.
    #[arg(long, hide = true, value_enum)]
    service_selection: Option<Selection>,
}

/// The settings that decide which Services ironlb serves, and their source.
#[derive(Debug, Clone)]
pub(crate) struct Running {
    pub(crate) settings: Settings,
    pub(crate) source: String,
    /// `None` if there is no controller, or if the user may not read it.
    pub(crate) controller: Option<Controller>,
    /// Why the controller's Deployment could not be read.
    pub(crate) missing: Option<Missing>,
}

impl Running {
    /// A warning if the report of a stopped speaker may look current. Without a controller, only its Lease shows that.
    pub(crate) async fn doubt_about_reports(&self, client: &Client) -> Option<&'static str> {
        let has_controller = self.controller.as_ref().is_some_and(|controller| controller.ready > 0);
        (!has_controller && read_once::leader(client, &self.trusted().own).await.is_err()).then_some(
            "This may be out of date: no running controller was found, and the speakers' Leases cannot be read.",
        )
    }

    /// The namespaces in which the running controller looks for other load balancers, or else the defaults.
    pub(crate) fn trusted(&self) -> TrustedNamespaces {
        let controller = self.controller.as_ref();
        let own =
            controller.and_then(|c| c.deployment.split_once('/')).map_or(read_once::DEFAULT_NAMESPACE, |(own, _)| own);
        let others =
            controller.and_then(|c| parse_known_flags(&c.arguments)).map(|known| known.other_load_balancer_namespaces);
        let others = others.unwrap_or_else(|| USUAL_NAMESPACES.map(str::to_owned).into());
        TrustedNamespaces { own: own.to_owned(), others }
    }
}

impl Connection {
    pub(crate) fn namespace(&self) -> Option<&str> {
        self.cluster.namespace.as_deref()
    }

    /// Sends no request.
    pub(crate) async fn clients(&self) -> anyhow::Result<Clients> {
        self.cluster.clients().await
    }

    /// Fails if the API server does not answer.
    pub(crate) async fn connect(&self) -> anyhow::Result<Clients> {
        let clients = self.clients().await?;
        Unreachable::check(&clients, |_| true).await?;
        Ok(clients)
    }

    /// For a user who may not list the Services of all namespaces, reads those of `--namespace` or of the context.
    /// Returns that namespace.
    pub(crate) async fn read_own_services(
        &self,
        client: &Client,
        view: &mut ClusterView,
    ) -> anyhow::Result<Option<String>> {
        if view.missing.iter().all(|missing| missing.part != Part::Services) {
            return Ok(None);
        }
        let namespace = self.namespace().unwrap_or(client.default_namespace());
        read_once::read_services_in(client, namespace, &mut view.snapshot).await.with_context(|| {
            format!(
                "cannot list the Services of all namespaces, or those of namespace {namespace}; choose yours with -n"
            )
        })?;
        Ok(Some(namespace.to_owned()))
    }

    /// The settings given on the command line, or else those of the running controller, or else the defaults.
    pub(crate) async fn settings(&self, client: &Client) -> Running {
        self.resolve_settings(read_once::controller(client, self.namespace()).await)
    }

    fn resolve_settings(&self, found: Result<Option<Controller>, Missing>) -> Running {
        let (controller, missing) = match found {
            Ok(controller) => (controller, None),
            Err(missing) => (None, Some(missing)),
        };
        let (mut settings, mut source) = match running_settings(controller.as_ref(), missing.as_ref()) {
            Ok((settings, deployment)) => (settings, format!("from Deployment {deployment}")),
            Err(why) => (Settings::default(), format!("the defaults, because {why}")),
        };

        if let Some(class) = &self.load_balancer_class {
            settings.load_balancer_class.clone_from(class);
        }
        if let Some(selection) = self.service_selection {
            settings.service_selection = match selection {
                Selection::Annotated => ServiceSelection::Annotated,
                Selection::All => ServiceSelection::All,
            };
        }

        match (&self.load_balancer_class, self.service_selection) {
            (None, None) => {}
            (Some(_), Some(_)) => "as given on the command line".clone_into(&mut source),
            _ => source.push_str(", with overrides from the command line"),
        }
        Running { settings, source, controller, missing }
    }
}

/// The settings of the controller and the name of its Deployment, or why they are unknown.
fn running_settings<'c>(
    controller: Option<&'c Controller>,
    missing: Option<&Missing>,
) -> Result<(Settings, &'c str), String> {
    if missing.is_some() {
        return Err("the controller's Deployment cannot be read".to_owned());
    }
    let Some(Controller { deployment, arguments, .. }) = controller else {
        return Err("there is no Deployment ironlb-controller".to_owned());
    };
    match parse_known_flags(arguments) {
        Some(flags) => Ok((flags.settings(), deployment)),
        None => Err(format!("the arguments of Deployment {deployment} cannot be read")),
    }
}

/// The settings in a controller's arguments. Other flags are ignored, because the controller may have another version.
fn parse_known_flags(arguments: &[String]) -> Option<ClusterArgs> {
    #[derive(Debug, Parser)]
    struct Known {
        #[command(flatten)]
        cluster: ClusterArgs,
    }

    let mut known = vec!["controller".to_owned()];
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        // A value is the next argument, or follows an equals sign.
        for flag in ["--load-balancer-class", "--service-selection", "--other-load-balancer-namespaces"] {
            if argument == flag {
                known.extend([argument.clone(), rest.next()?.clone()]);
            } else if argument.strip_prefix(flag).is_some_and(|value| value.starts_with('=')) {
                known.push(argument.clone());
            }
        }
    }

    Some(Known::try_parse_from(known).ok()?.cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection() -> Connection {
        let cluster = Kubeconfig { kubeconfig: None, context: None, namespace: None };
        Connection { cluster, load_balancer_class: None, service_selection: None }
    }

    fn controller(arguments: &[&str]) -> Controller {
        let arguments = arguments.iter().map(|argument| (*argument).to_owned()).collect();
        Controller { deployment: "ironlb-system/ironlb-controller".to_owned(), arguments, wanted: 2, ready: 2 }
    }

    #[test]
    fn the_settings_are_those_of_the_running_controller() {
        for (arguments, class, selection) in [
            (&["controller"][..], "ironlb.io/ironlb", ServiceSelection::All),
            (&["controller", "--load-balancer-class=mine", "--not-known-yet"], "mine", ServiceSelection::All),
            (
                &["controller", "--service-selection", "annotated", "--log-level", "info"],
                "ironlb.io/ironlb",
                ServiceSelection::Annotated,
            ),
        ] {
            let running = connection().resolve_settings(Ok(Some(controller(arguments))));

            let Settings { load_balancer_class, service_selection } = running.settings;
            assert_eq!(load_balancer_class.as_str(), class, "{arguments:?}");
            assert_eq!(service_selection, selection, "{arguments:?}");
            assert_eq!(running.source, "from Deployment ironlb-system/ironlb-controller");
        }

        let running = connection().resolve_settings(Ok(Some(controller(&["--service-selection=everything"]))));
        assert_eq!(running.settings, Settings::default());
        assert!(running.source.contains("cannot be read"), "{}", running.source);
    }

    #[test]
    fn the_trusted_namespaces_are_those_of_the_running_controller() {
        let others =
            |arguments: &[&str]| connection().resolve_settings(Ok(Some(controller(arguments)))).trusted().others;
        assert_eq!(others(&["--other-load-balancer-namespaces=a,b"]), ["a", "b"]);
        assert_eq!(others(&["--other-load-balancer-namespaces="]), [""], "the chart's empty list is not the default");
        assert_eq!(others(&[]), USUAL_NAMESPACES);
        let values = include_str!("../../../charts/ironlb/values.yaml");
        assert!(values.contains(&format!("otherLoadBalancerNamespaces: [{}]", USUAL_NAMESPACES.join(", "))));
    }

    #[test]
    fn chart_and_binary_serve_plain_services_by_default() {
        assert_eq!(parse_known_flags(&[]).unwrap().settings(), Settings::default());
        assert_eq!(Settings::default().service_selection, ServiceSelection::All);
        assert!(include_str!("../../../charts/ironlb/values.yaml").contains("\nserviceSelection: \"\"\n"));
    }

    #[test]
    fn flags_of_the_command_override_the_running_settings() {
        let given = Connection { service_selection: Some(Selection::Annotated), ..connection() };
        let running = given.resolve_settings(Ok(Some(controller(&["--load-balancer-class=mine"]))));
        assert_eq!(running.settings.load_balancer_class, "mine");
        assert_eq!(running.settings.service_selection, ServiceSelection::Annotated);
        assert!(running.source.ends_with("with overrides from the command line"), "{}", running.source);
    }

    #[test]
    fn without_a_readable_deployment_the_source_names_the_defaults() {
        let missing = Missing {
            part: Part::Controller,
            error: "refused (403): no".to_owned(),
            is_forbidden: true,
            is_not_found: false,
        };
        for (found, want) in [(Ok(None), "there is no Deployment"), (Err(missing), "cannot be read")] {
            let running = connection().resolve_settings(found);
            assert_eq!(running.settings, Settings::default());
            assert!(running.source.contains(want), "{}", running.source);
        }
    }
}
