//! The member's DNS port: UDP, and TCP for what does not fit.

use std::{sync::Arc, time::Duration};

use raft::Cluster;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::{Semaphore, watch},
    time::timeout,
};
use tokio_util::task::TaskTracker;
use world::{BoxStream, DatagramSocket, Listener};

use super::{
    catch_panic,
    zone::{DnsTransport, QUESTION_BYTES_MAX, Zone},
};
use crate::{
    net::{PortState, ShutdownSignals, accept},
    observe::Metrics,
    options::CurrentOptions,
};

/// Resolvers come over TCP one by one.
const STREAMS_MAX: usize = 128;
/// On one connection.
const QUESTIONS_MAX: usize = 16;
/// Between two questions, and for an answer to be taken.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
/// After an error of the socket.
const AGAIN: Duration = Duration::from_millis(10);

/// What responses are made from.
pub struct DnsResponder {
    pub cluster: Cluster,
    pub options: CurrentOptions,
    /// Closed while this member cannot serve.
    pub port: watch::Receiver<PortState>,
    pub metrics: Metrics,
}

impl DnsResponder {
    fn answer(&self, asked: &[u8], over: DnsTransport) -> Option<Vec<u8>> {
        let state = self.cluster.latest();
        let well = matches!(*self.port.borrow(), PortState::Open(_));
        let options = self.options.borrow().clone();
        let zone = Zone { state: &state, name_servers: &options.cert_dns.name_servers, well };
        let response = catch_panic(|| zone.answer(asked, over))??;
        self.metrics.cert_dns_answers.with_label_values(&[response.what]).inc();
        Some(response.bytes)
    }
}

/// Answers datagrams for ever, one after the other.
pub async fn datagrams(socket: Box<dyn DatagramSocket>, responder: Arc<DnsResponder>) {
    let mut buffer = [0; QUESTION_BYTES_MAX];
    loop {
        let (length, from) = match socket.recv_from(&mut buffer).await {
            Ok(received) => received,
            Err(error) => {
                tracing::debug!(%error, "cannot read from the DNS socket");
                // Errors of earlier answers come back here; a socket that is broken for good must not spin.
                tokio::time::sleep(AGAIN).await;
                continue;
            }
        };
        if from.port() == 0 {
            continue;
        }
        if let Some(response) = responder.answer(&buffer[..length], DnsTransport::Datagram)
            && let Err(error) = socket.send_to(&response, from).await
        {
            tracing::debug!(%error, "cannot send a DNS response");
        }
    }
}

/// Answers streams until the member closes.
pub async fn streams(
    listener: Box<dyn Listener>,
    responder: Arc<DnsResponder>,
    tasks: TaskTracker,
    closing: ShutdownSignals,
) {
    let slots = Arc::new(Semaphore::new(STREAMS_MAX));
    accept(listener, "DNS", closing.stop, |stream, _| {
        // Beyond the limit a connection is closed at once; resolvers then ask another member.
        let Ok(slot) = slots.clone().try_acquire_owned() else { return };
        let (responder, cut) = (responder.clone(), closing.cut.clone());
        tasks.spawn(async move {
            cut.run_until_cancelled(serve_stream(stream, &responder)).await;
            drop(slot);
        });
    })
    .await;
}

/// Each message behind its length in two bytes (RFC 1035, 4.2.2).
async fn serve_stream(mut stream: BoxStream, responder: &DnsResponder) {
    for _ in 0..QUESTIONS_MAX {
        let asked = timeout(IO_TIMEOUT, async {
            let length = usize::from(stream.read_u16().await.ok()?);
            let mut asked = vec![0; Some(length).filter(|length| *length <= QUESTION_BYTES_MAX)?];
            stream.read_exact(&mut asked).await.ok()?;
            Some(asked)
        });
        let Ok(Some(asked)) = asked.await else { return };
        let Some(mut response) = responder.answer(&asked, DnsTransport::Stream) else { return };
        let Ok(length) = u16::try_from(response.len()) else { return };
        response.splice(0..0, length.to_be_bytes());
        match timeout(IO_TIMEOUT, stream.write_all(&response)).await {
            Ok(Ok(())) => {}
            _ => return,
        }
    }
}
