//! The binary with the environment of a workstation. A socket on the loopback interface takes the place of the proxy or
//! the API server.
#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Output};
use std::sync::mpsc::{Receiver, channel};

use serde_json::{Value, json};

/// Reports the head of the first request in lower case, and closes its connection.
fn listen() -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        sender.send(head.join("\n").to_lowercase()).unwrap();
    });
    (address, receiver)
}

/// Runs a command that ends at its first failed request. Returns its standard error.
fn run(server: &str, user: &Value, variables: &[(&str, &str)]) -> String {
    String::from_utf8(output_of(&["crds", "apply"], server, user, variables).stderr).unwrap()
}

fn output_of(arguments: &[&str], server: &str, user: &Value, variables: &[(&str, &str)]) -> Output {
    let directory = tempfile::tempdir().unwrap();
    let kubeconfig = json!({
        "current-context": "here",
        "contexts": [{"name": "here", "context": {"cluster": "here", "user": "me"}}],
        "clusters": [{"name": "here", "cluster": {"server": server, "certificate-authority": "/dev/null", "insecure-skip-tls-verify": true}}],
        "users": [{"name": "me", "user": user}],
    });
    fs::write(directory.path().join("config"), kubeconfig.to_string()).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_ironlb"));
    command.args(arguments).current_dir(&directory);
    command.env_clear().env("KUBECONFIG", "missing:config").envs(variables.iter().copied());
    command.output().unwrap()
}

#[test]
fn command_uses_the_proxy_and_names_it_without_its_password() {
    let (proxy, requests) = listen();
    let url = format!("me:secret@{proxy}");
    let error = run("https://api.invalid:6443", &json!({}), &[("https_proxy", &url), ("NO_PROXY", ",other,")]);
    assert!(error.contains(&proxy.to_string()) && !error.contains("secret"), "{error}");
    let head = requests.recv().unwrap();
    assert!(head.starts_with("connect api.invalid:6443 ") && head.contains("proxy-authorization: basic "), "{head}");
}

#[test]
fn exec_plugin_runs_once_and_its_token_is_sent() {
    let (server, requests) = listen();
    let script = r#"echo Password: >&2; echo '{"status": {"token": "from-plugin"}}'"#;
    let user = json!({"exec": {"command": "/bin/sh", "args": ["-c", script]}});
    let error = run(&format!("http://{server}"), &user, &[]);
    assert_eq!(error.matches("Password:").count(), 1, "{error}");
    assert!(error.contains(&server.to_string()), "{error}");
    let head = requests.recv().unwrap();
    assert!(head.contains("authorization: bearer from-plugin"), "{head}");
}

#[test]
fn missing_exec_plugin_is_named_with_its_install_hint() {
    let user = json!({"exec": {"command": "no-such-login", "installHint": "brew install login"}});
    let error = run("https://api.invalid:6443", &user, &[]);
    assert!(error.contains("no-such-login") && error.contains("brew install login"), "{error}");
}

#[test]
fn server_without_a_scheme_uses_https() {
    let (proxy, _requests) = listen();
    let error = run("api.invalid:6443", &json!({}), &[("HTTPS_PROXY", &proxy.to_string())]);
    assert!(error.contains("https://api.invalid:6443"), "{error}");
}

#[test]
fn doctor_stops_after_two_attempts_if_no_connection_to_the_api_server_opens() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("https://{}", listener.local_addr().unwrap());
    let (sender, attempts) = channel();
    // Each TLS handshake fails, because the socket is closed at once.
    std::thread::spawn(move || listener.incoming().try_for_each(|_stream| sender.send(())));

    let output = output_of(&["doctor"], &server, &json!({}), &[]);

    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains(&format!("API server {server}")), "{text}");
    assert_eq!(output.status.code(), Some(3));
    assert!(attempts.try_iter().count() <= 2);
}

#[test]
fn doctor_reports_that_it_may_not_list_the_endpoints() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
            _ = stream.write_all(b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n{\"code\": 403}");
        }
    });

    let output = output_of(&["doctor", "--no-connect", "-o", "json"], &server, &json!({}), &[]);

    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("list endpointslices"), "{text}");
}
