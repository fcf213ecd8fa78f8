//! A server that answers as kube-proxy does.

use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// The next connection, and the head of its request.
pub(super) async fn accept(listener: &TcpListener) -> (BufReader<TcpStream>, String) {
    let (stream, _) = listener.accept().await.unwrap();
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await.unwrap() > 0 {}
    (stream, head)
}

/// Answers with these statuses in turn, as kube-proxy does.
pub(super) async fn serve(listener: &TcpListener, statuses: &[&str]) {
    for status in statuses {
        let (mut stream, head) = accept(listener).await;
        assert!(head.starts_with("GET /healthz HTTP/1.1\r\n") || head.starts_with("GET /livez HTTP/1.1\r\n"), "{head}");
        let endpoints = u8::from(*status != "503 Service Unavailable");
        let body = serde_json::json!({"service": {"name": "web"}, "localEndpoints": endpoints}).to_string();
        let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
        // The client may close the connection after the status.
        let _ = stream.write_all(format!("{head}{body}").as_bytes()).await;
    }
}

pub(super) async fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}
