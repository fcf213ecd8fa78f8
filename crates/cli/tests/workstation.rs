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

/// A valid kubeconfig. Its server is never contacted, because each test breaks it.
const KUBECONFIG: &str = "\
current-context: here
contexts:
- name: here
  context: {cluster: there, user: me}
clusters:
- name: there
  cluster: {server: 'http://127.0.0.1:1', certificate-authority: /dev/null, insecure-skip-tls-verify: true}
users:
- name: me
  user:
    token: SECRET
";

/// The errors of a command that finds the file `.kube/config` by its flag, in a list, and in the home directory.
fn errors_with(content: Option<&[u8]>) -> [String; 3] {
    let home = tempfile::tempdir().unwrap();
    fs::create_dir(home.path().join(".kube")).unwrap();
    fs::write(home.path().join("first"), "kind: Config").unwrap();
    if let Some(content) = content {
        fs::write(home.path().join(".kube/config"), content).unwrap();
    }
    [(Some("--kubeconfig=.kube/config"), ""), (None, "first:missing:.kube/config"), (None, "")].map(|(flag, list)| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ironlb"));
        command.args(["crds", "apply"]).args(flag).current_dir(&home);
        let output = command.env_clear().env("HOME", home.path()).env("KUBECONFIG", list).output().unwrap();
        String::from_utf8(output.stderr).unwrap()
    })
}

#[test]
fn broken_kubeconfig_is_named_without_its_content_and_selects_no_other_cluster() {
    let user = |fields: &str| KUBECONFIG.replace("token: SECRET", fields);
    let authority = |field: &str| KUBECONFIG.replace("certificate-authority: /dev/null", field);
    // In base64: "-----BEGIN SECRET\n", and a PEM block with the header line "SECRET".
    let (no_pem, bad_header) =
        ("LS0tLS1CRUdJTiBTRUNSRVQK", "LS0tLS1CRUdJTiBBLS0tLS0KU0VDUkVUCgpBQUFBCi0tLS0tRU5EIEEtLS0tLQo=");
    for (content, expected) in [
        (user("token: SECRET\n   username: me"), "line 12"),
        (user("token: SECRET\n    token: SECRET"), "line 12"),
        (user("token: 'SECRET"), "line 11"),
        (user("token: *SECRET"), "line 11"),
        (user("as-groups: SECRET"), "line 11"),
        (user("exec: {interactiveMode: SECRET}"), "line 11"),
        (authority("disable-compression: SECRET"), "line 7"),
        ("SECRET".to_owned(), "line 1"),
        ("token: SECRET".to_owned(), "current context"),
        (KUBECONFIG.replace("current-context: here\n", ""), "current context"),
        (KUBECONFIG.replace("current-context: here", "current-context: here\n  SECRET"), "context is not defined"),
        (KUBECONFIG.replace("cluster: there", "cluster: SECRET"), "cluster of the selected context"),
        (KUBECONFIG.replace("127.0.0.1:1", "a SECRET"), "cluster url"),
        (authority("certificate-authority: SECRET"), "certificate-authority"),
        (authority(&format!("certificate-authority-data: {bad_header}")), "PEM"),
        (user("tokenFile: SECRET"), "token file"),
        (user("token: |\n      SECRET"), "line break"),
        (user("{client-certificate: SECRET, client-key: /dev/null}"), "client-certificate"),
        (user("{client-certificate: /dev/null, client-key: SECRET}"), "client-key"),
        (user("{client-certificate: /dev/null, client-key-data: SECRET!}"), "client-key-data"),
        (user(&format!("{{client-certificate: /dev/null, client-key-data: {no_pem}}}")), "PEM"),
        (user("auth-provider: {name: SECRET}"), "auth-provider"),
        (user("exec: {command: /bin/sh, args: [-c, 'echo SECRET; exit 7']}"), "exit status: 7"),
        (user("exec: {command: /bin/sh, args: [-c, 'echo status: SECRET']}"), "ExecCredential"),
    ] {
        for error in errors_with(Some(content.as_bytes())) {
            let context = format!("{content}\ngives {error}");
            // Some errors show bytes as numbers.
            assert!(!error.contains("SECRET") && !error.contains("83, 69, 67"), "{context}");
            assert!(error.contains(".kube/config") && error.contains(expected), "{context}");
            assert!(!error.contains("service account"), "{context}");
        }
    }
    for error in errors_with(Some(b"\xff")) {
        assert!(error.contains(".kube/config") && !error.contains("service account"), "{error}");
    }
}

#[test]
fn missing_or_empty_kubeconfig_leads_to_the_service_account_unless_a_flag_names_it() {
    let without_entries = "{apiVersion: v1, kind: Config, clusters: null, current-context: '', preferences: {}}";
    for content in [None, Some(""), Some("# Nothing yet.\n"), Some(without_entries)] {
        let [flag, list, home] = errors_with(content.map(str::as_bytes));

        assert!(flag.contains(".kube/config") && !flag.contains("service account"), "{content:?}: {flag}");
        assert!(list.contains("service account"), "{content:?}: {list}");
        assert!(home.contains("service account"), "{content:?}: {home}");
    }
}

#[test]
fn failed_request_shows_no_credentials() {
    let (server, _requests) = listen();
    // The token has expired, so the plugin runs again for the request.
    let script = r#"[ -e ran ] && echo secret && exit 7; : >ran
        echo '{"status": {"token": "secret", "expirationTimestamp": "2000-01-01T00:00:00Z"}}'"#;
    let user = json!({"exec": {"command": "/bin/sh", "args": ["-c", script]}});

    let error = run(&format!("http://me:secret@{server}"), &user, &[]);

    assert!(error.contains(&format!("http://{server}")) && error.contains("exit status: 7"), "{error}");
    assert!(!error.contains("secret"), "{error}");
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

/// The URL of a server that answers each request with this status.
fn answering(status: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
            _ = write!(stream, "HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{{\"code\": {}}}", &status[..3]);
        }
    });
    server
}

#[test]
fn doctor_reports_that_it_may_not_list_the_endpoints() {
    let server = answering("403 Forbidden");

    let output = output_of(&["doctor", "--no-connect", "-o", "json"], &server, &json!({}), &[]);

    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("list endpointslices"), "{text}");
}

#[test]
fn each_command_names_an_unreachable_api_server_once_and_fails() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let closes = format!("https://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().for_each(drop));

    for server in [closes, answering("401 Unauthorized"), answering("503 Service Unavailable")] {
        for line in [
            "addresses",
            "bgp",
            "crds apply",
            "explain 192.0.2.1",
            "explain svc/web",
            "migrate metallb",
            "rebalance",
            "report",
            "status",
            "status -o json",
            "status --wait --timeout 0s",
        ] {
            let output = output_of(&line.split(' ').collect::<Vec<_>>(), &server, &json!({}), &[]);

            let error = String::from_utf8(output.stderr).unwrap();
            assert!(error.contains(&server) && error.lines().count() == 1, "{line}: {error}");
            assert!(!output.status.success() && output.stdout.is_empty(), "{line}");
        }
    }
}

#[test]
fn flags_for_the_cluster_work_before_and_after_each_command() {
    for command in [
        "addresses",
        "bgp",
        "crds apply",
        "doctor",
        "explain svc/web",
        "migrate metallb",
        "rebalance",
        "report",
        "status",
    ] {
        for (flags, named) in [("--context other -n shop", "context is not defined"), ("--kubeconfig other", "other")] {
            for line in [format!("{flags} {command}"), format!("{command} {flags}")] {
                let output = output_of(&line.split(' ').collect::<Vec<_>>(), "http://127.0.0.1:1", &json!({}), &[]);

                let error = String::from_utf8(output.stderr).unwrap();
                assert!(error.contains(named) && output.status.code() == Some(1), "{line}: {error}");
            }
        }
    }
}

#[test]
fn doctor_and_status_begin_with_the_context_the_version_and_the_time() {
    let server = answering("403 Forbidden");
    for command in ["doctor", "status"] {
        let text = String::from_utf8(output_of(&[command], &server, &json!({}), &[]).stdout).unwrap();

        let (start, time) = text.lines().next().unwrap().rsplit_once(", ").unwrap();
        let wanted = format!("Context here ({server}/), ironlb {}", env!("CARGO_PKG_VERSION"));
        assert!(start.starts_with(&wanted) && time.parse::<jiff::Timestamp>().is_ok(), "{text}");
    }
}
