//! A stand-in for a primary of Redis, for the order `move-from-redis`. It gives a replica one full sync, and knows none of
//! Squall's additions to the protocol or to the snapshot. So a dataset can come from Redis where Redis is not installed.

use std::io;
use std::pin::pin;

use bytes::{Buf, BytesMut};
use futures_util::future::{Either, select};
use squall_net::{Address, Endpoint, Host, Listener};
use squall_resp::{Value, decode};
use squall_sim::SimHost;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::run::bootstrap::snapshot_with;

pub(crate) const PORT: u16 = 6379;
const KEYS: u32 = 100;
const BACKLOG: u32 = 16;

/// Serves replicas on `host` until `work` is done. Returns `None` if it cannot listen.
pub(crate) async fn serve_during<T>(host: &SimHost, work: impl Future<Output = T>) -> Option<T> {
    let endpoint = Endpoint::Tcp(Address { host: "*".to_owned(), port: PORT });
    let mut listener = host.listen(&endpoint, BACKLOG).await.ok()?;
    let mut id = [0; 20];
    host.entropy(&mut id);
    let replication_id: String = id.iter().map(|byte| format!("{byte:02x}")).collect();
    let serving = async {
        while let Ok(stream) = listener.accept().await {
            // A replica whose connection has failed comes again.
            let _ = converse(stream, &replication_id).await;
        }
    };
    match select(pin!(work), pin!(serving)).await {
        Either::Left((outcome, _)) => Some(outcome),
        Either::Right(_) => None,
    }
}

async fn converse(mut stream: impl AsyncRead + AsyncWrite + Unpin, replication_id: &str) -> io::Result<()> {
    let mut input = BytesMut::new();
    while stream.read_buf(&mut input).await? > 0 {
        loop {
            // A replica sends bare newlines while it loads.
            input.advance(input.iter().take_while(|byte| **byte == b'\n').count());
            let Ok(Some((request, length))) = decode(&input) else { break };
            input.advance(length);
            stream.write_all(&reply_to(&request, replication_id)).await?;
        }
    }
    Ok(())
}

fn reply_to(request: &Value, replication_id: &str) -> Vec<u8> {
    let word = |place: usize| match request {
        Value::Array(words) => match words.get(place) {
            Some(Value::Bulk(word)) => String::from_utf8_lossy(word).to_lowercase(),
            _ => String::new(),
        },
        _ => String::new(),
    };
    match (word(0).as_str(), word(1).as_str()) {
        ("ping", _) => b"+PONG\r\n".to_vec(),
        ("replconf", "ack") => Vec::new(),
        ("auth", _) | ("replconf", "listening-port" | "ip-address" | "capa") => b"+OK\r\n".to_vec(),
        ("psync", _) => {
            let snapshot = snapshot_with(KEYS, false);
            let header = format!("+FULLRESYNC {replication_id} 0\r\n${}\r\n", snapshot.len());
            [header.into_bytes(), snapshot].concat()
        }
        _ => b"-ERR the stand-in for Redis does not know this request\r\n".to_vec(),
    }
}
