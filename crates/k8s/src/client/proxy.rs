//! Which proxy leads to the API server. The rules are those of kubectl (Go's package `httpproxy`).
//!
//! The rules of kube and of hyper-util differ. Both use a proxy for `localhost`, and neither knows all forms of
//! `NO_PROXY`.

use std::net::{IpAddr, SocketAddr};

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use ironlb_model::Prefix;

use super::ConnectError;

/// The proxy variables of a process. An empty text means "not set".
#[derive(Default)]
pub(super) struct Variables {
    pub(super) https_proxy: String,
    pub(super) http_proxy: String,
    pub(super) no_proxy: String,
}

/// The proxy for `server`, or `None` for a direct connection. `proxy_url` is the field of the kubeconfig.
///
/// # Errors
/// [`ConnectError::Proxy`] if the URL of that proxy is invalid.
pub(super) fn choose(server: &Uri, proxy_url: &str, variables: &Variables) -> Result<Option<Intercept>, ConnectError> {
    // `NO_PROXY` does not apply to `proxy-url`. An SSH tunnel to an API server on `localhost` depends on this.
    if !proxy_url.is_empty() {
        return parse(proxy_url, "proxy-url in the kubeconfig", server).map(Some);
    }

    let (url, setting, default_port) = match server.scheme_str() {
        Some("http") => (&variables.http_proxy, "HTTP_PROXY", 80),
        _ => (&variables.https_proxy, "HTTPS_PROXY", 443),
    };
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
    if url.is_empty() || is_loopback(&host) {
        return Ok(None);
    }

    let port = server.port_u16().unwrap_or(default_port);
    for entry in variables.no_proxy.to_ascii_lowercase().split(',') {
        if exempts(entry.trim(), &host, port) {
            return Ok(None);
        }
    }
    parse(url, setting, server).map(Some)
}

/// Separates the address of a proxy from its credentials. A URL without a scheme means HTTP.
fn parse(url: &str, setting: &'static str, server: &Uri) -> Result<Intercept, ConnectError> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let url = match rest.rsplit_once('@') {
        // A part of the password would count as the host, and appear in messages.
        Some((credentials, _)) if credentials.contains(['/', '?', '#']) => return Err(ConnectError::Proxy { setting }),
        // For kubectl the credentials end at the last `@`, and for hyper-util at the first.
        Some((credentials, host)) => format!("{scheme}://{}@{host}", credentials.replace('@', "%40")),
        None => format!("{scheme}://{rest}"),
    };

    match Matcher::builder().all(url).build_lossy().intercept(server) {
        Some(proxy) if matches!(proxy.uri().scheme_str(), Some("http" | "https" | "socks5" | "socks5h")) => Ok(proxy),
        _ => Err(ConnectError::Proxy { setting }),
    }
}

/// The address of a SOCKS proxy, with its port. `None` for an HTTP proxy.
pub(super) fn socks_address(proxy: &Intercept) -> Option<Uri> {
    let uri = proxy.uri();
    if !uri.scheme_str()?.starts_with("socks") {
        return None;
    }
    // The default port is from RFC 1928 section 3.
    format!("socks5://{}:{}", uri.host()?, uri.port_u16().unwrap_or(1080)).parse().ok()
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// True if this entry of `NO_PROXY` names the server. A malformed entry names nothing.
fn exempts(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    match host.parse() {
        Ok(address) => exempts_address(entry, SocketAddr::new(address, port)),
        Err(_) => exempts_name(entry, host, port),
    }
}

fn exempts_address(entry: &str, server: SocketAddr) -> bool {
    if let Ok(network) = entry.parse::<Prefix>() {
        return network.contains(&server.ip());
    }
    entry.parse() == Ok(server.ip()) || entry.parse() == Ok(server)
}

fn exempts_name(entry: &str, host: &str, port: u16) -> bool {
    // An entry with another port keeps it, and then equals no name.
    let domain = entry.strip_suffix(&format!(":{port}")).unwrap_or(entry);
    if domain.is_empty() {
        return false;
    }
    // These two forms name only the subdomains.
    if let Some(parent) = domain.strip_prefix("*.").or(domain.strip_prefix('.')) {
        return host.ends_with(&format!(".{parent}"));
    }
    host == domain || host.ends_with(&format!(".{domain}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(server: &str, proxy_url: &str, no_proxy: &str) -> Option<Intercept> {
        let variables =
            Variables { https_proxy: "proxy:3128".to_owned(), no_proxy: no_proxy.to_owned(), ..Variables::default() };
        choose(&server.parse().unwrap(), proxy_url, &variables).unwrap()
    }

    #[test]
    fn no_proxy_exempts_the_same_servers_as_for_kubectl() {
        struct Row {
            server: &'static str,
            no_proxy: &'static str,
            is_direct: bool,
        }

        for Row { server, no_proxy, is_direct } in [
            Row { server: "localhost:6443", no_proxy: "", is_direct: true },
            Row { server: "127.0.0.2:6443", no_proxy: "", is_direct: true },
            Row { server: "[::1]:6443", no_proxy: "", is_direct: true },
            Row { server: "192.0.2.1:6443", no_proxy: "", is_direct: false },
            Row { server: "192.0.2.1:6443", no_proxy: "other,*", is_direct: true },
            Row { server: "192.0.2.1:6443", no_proxy: ",<local>, 192.0.2.1 ,", is_direct: true },
            Row { server: "192.0.2.1:6443", no_proxy: "192.0.2.9/24", is_direct: true },
            Row { server: "192.0.2.1:6443", no_proxy: "192.0.2.1:6443", is_direct: true },
            Row { server: "192.0.2.1:6443", no_proxy: "192.0.2.1:443,192.0.2.128/25,192.0.*,.2.1", is_direct: false },
            Row { server: "[2001:db8::1]:6443", no_proxy: "2001:db8::/32", is_direct: true },
            Row { server: "[2001:db8::1]:6443", no_proxy: "2001:db8:0::1", is_direct: true },
            Row { server: "[2001:db8::1]:6443", no_proxy: "[2001:db8::1]:6443", is_direct: true },
            Row { server: "api.corp.example", no_proxy: "api.corp.example", is_direct: true },
            Row { server: "API.corp.example", no_proxy: "api.CORP.example", is_direct: true },
            Row { server: "api.corp.example", no_proxy: "corp.example", is_direct: true },
            Row { server: "api.corp.example", no_proxy: ".corp.example", is_direct: true },
            Row { server: "api.corp.example", no_proxy: "*.corp.example:443", is_direct: true },
            Row {
                server: "api.corp.example",
                no_proxy: "corp.example:6443,p.example,.api.corp.example",
                is_direct: false,
            },
            Row { server: "api.corp.example.", no_proxy: ",", is_direct: false },
        ] {
            assert_eq!(chosen(&format!("https://{server}"), "", no_proxy).is_none(), is_direct, "{server} {no_proxy}");
        }
    }

    #[test]
    fn https_proxy_is_only_for_https() {
        assert_eq!(chosen("https://api", "", "").unwrap().uri(), "http://proxy:3128/");
        assert!(chosen("http://api", "", "").is_none());
    }

    #[test]
    fn proxy_url_overrides_all_variables() {
        let proxy = chosen("https://localhost:6443", "socks5://jump", "*").unwrap();
        assert_eq!(socks_address(&proxy).unwrap(), "socks5://jump:1080/");
    }

    #[test]
    fn address_and_error_of_a_proxy_have_no_password() {
        let proxy = chosen("https://api", "socks5://me@corp:secret%21@jump:1", "").unwrap();
        assert_eq!(proxy.uri(), "socks5://jump:1/");
        assert_eq!(proxy.raw_auth(), Some(("me@corp", "secret!")));
        for url in ["socks4://me:secret@jump", "http://me:secret/x@jump", "http://me:secret#x@jump", "me:secret@a b"] {
            let error = choose(&"https://api".parse().unwrap(), url, &Variables::default()).unwrap_err();
            assert!(!error.to_string().contains("secret"), "{error}");
        }
    }
}
