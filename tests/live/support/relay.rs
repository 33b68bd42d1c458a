//! A port on loopback that stands between the program and a node.

use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpStream};

/// Opens a free port, and serves each client that connects to it in a task of its own.
pub async fn listen<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output: Send> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(serve(client));
        }
    });
    address
}
