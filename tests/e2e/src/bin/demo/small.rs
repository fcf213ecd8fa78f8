//! The demo for a machine on which no site can run: etcd, the API server and the controller on the loopback interface.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};

use anyhow::{Context, Result, bail, ensure};
use ironlb_api::names::condition::ADDRESS_ASSIGNED;
use ironlb_apiserver::{ApiServer, PATIENCE};
use ironlb_e2e::console::Console;
use ironlb_e2e::manifests;
use ironlb_e2e::release::{NAMESPACE, checkout};
use ironlb_lab::wait_for;
use tokio::process::Command;

use crate::EIP;

struct Demo {
    console: Console,
    server: ApiServer,
    /// The program `ironlb`.
    program: PathBuf,
}

/// Runs the demo. The program `ironlb` must be in the directory of this program.
pub(crate) async fn show() -> Result<ExitCode> {
    let mut console = Console::stdout();
    console.step("An API server and the controller on this machine");
    console.print("etcd, the API server and ironlb's controller are real, and listen only on 127.0.0.1.");
    console.print("There are no nodes and no speakers, so Services get addresses, but nothing announces them.");
    let server = console.waiting("waiting for etcd and the API server to start", ApiServer::start(&[])).await.0?;
    let mut demo = Demo { console, server, program: std::env::current_exe()?.with_file_name("ironlb") };
    demo.server.kubectl(&["create", "namespace", NAMESPACE])?;
    demo.ironlb(&["crds", "apply"]).await?;

    let log = demo.server.directory().join("controller.log");
    let output = File::create(&log)?;
    let mut controller = demo.command(&["controller", "--metrics-address=", "--admin-socket"]);
    controller.arg(demo.server.directory().join("admin.sock")).stdout(output.try_clone()?).stderr(output);
    let mut controller = controller.kill_on_drop(true).spawn().context("ironlb controller")?;
    demo.console.command("ironlb controller &", "");
    tokio::select! {
        outcome = demo.steps() => outcome.map(|()| ExitCode::SUCCESS),
        status = controller.wait() => bail!("the controller has ended with {}:\n{}", status?, fs::read_to_string(log)?),
    }
}

impl Demo {
    async fn steps(&mut self) -> Result<()> {
        self.console.step("An Eip, and a Service with an address from it");
        self.apply_example("layer2/eip.yaml")?;
        self.apply_example("layer2/service.yaml")?;
        self.service_shows("web", "True").await?;

        self.console.step("A Service that requests an address");
        self.console.print("The annotation ironlb.io/addresses requests 192.168.0.100. spec.loadBalancerIP works too.");
        self.apply_example("layer2/service-fixed-address.yaml")?;
        self.service_shows("web-fixed", "True").await?;
        self.eip_shows(2).await?;

        self.console.step("A Service without an address shows the reason");
        self.console.print("It requests an Eip that does not exist.");
        let manifest = self.server.directory().join("web-nowhere.yaml");
        fs::write(&manifest, manifests::service("web-nowhere", "nowhere", ""))?;
        let output = self.server.kubectl(&["apply", "-f", &manifest.to_string_lossy()])?;
        self.console.command("kubectl apply -f web-nowhere.yaml", &output);
        self.service_shows("web-nowhere", "False").await?;
        self.ironlb(&["explain", "service", "web-nowhere"]).await?;

        self.console.step("A deleted Service frees its address");
        self.kubectl(&["delete", "service", "web"])?;
        self.eip_shows(1).await?;
        self.console
            .print("The full demo goes on with ARP, a drain, power cuts and BGP. docs/demo.md has a recording.");
        Ok(())
    }

    fn apply_example(&self, file: &str) -> Result<()> {
        let output = self.server.kubectl(&["apply", "-f", &checkout("examples").join(file).to_string_lossy()])?;
        self.console.command(&format!("kubectl apply -f examples/{file}"), &output);
        Ok(())
    }

    async fn service_shows(&self, name: &str, assigned: &str) -> Result<()> {
        let field = format!(".status.conditions[?(@.type=='{ADDRESS_ASSIGNED}')].status");
        let outcome = if assigned == "True" { "get an address" } else { "show why it has no address" };
        self.show_when(&format!("Service {name} to {outcome}"), ["service", name], &field, assigned).await
    }

    async fn eip_shows(&self, used: usize) -> Result<()> {
        self.show_when(
            &format!("Eip {EIP} to show a usage of {used}"),
            ["eip", EIP],
            ".status.usage",
            &used.to_string(),
        )
        .await
    }

    /// Shows the object as soon as the field with this JSON path has the value. `what` follows "waiting for".
    async fn show_when(&self, what: &str, [kind, name]: [&str; 2], field: &str, value: &str) -> Result<()> {
        let format = format!("--output=jsonpath={{{field}}}");
        let written = wait_for(PATIENCE, what, || async {
            Ok((self.server.kubectl(&["get", kind, name, &format])? == value).then_some(()))
        });
        self.console.waiting(&format!("waiting for {what}"), written).await.0?;
        self.kubectl(&["get", kind, name])
    }

    fn kubectl(&self, arguments: &[&str]) -> Result<()> {
        self.console.command(&format!("kubectl {}", arguments.join(" ")), &self.server.kubectl(arguments)?);
        Ok(())
    }

    async fn ironlb(&self, arguments: &[&str]) -> Result<()> {
        let line = format!("ironlb {}", arguments.join(" "));
        let output = self.command(arguments).output().await.context(line.clone())?;
        ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        self.console.command(&line, &String::from_utf8_lossy(&output.stdout));
        Ok(())
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        // The user's variables could name a proxy or a real cluster.
        command.env_clear().env("KUBECONFIG", self.server.admin()).args(arguments).stdin(Stdio::null());
        command
    }
}
