//! Both ends of a stream of probes. Health reports travel with them, so that they cost no packets of their own.

use bytes::Bytes;
use state_machine::MemberId;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::{
    encoding::{decode, encode},
    health::monitor::HealthMonitor,
    transport::{
        Client,
        delta::Deltas,
        link::{PendingReport, ProbeResponse},
        proto::ProbeFrames,
    },
};

/// What one end remembers of the stream.
#[derive(Default)]
pub struct ProbeCodec {
    probes: Deltas,
    reports: Deltas,
}

fn read<T: serde::de::DeserializeOwned>(data: Result<Bytes, Status>) -> Result<T, Status> {
    decode(&data?).map_err(|error| Status::invalid_argument(error.to_string()))
}

impl ProbeCodec {
    pub fn answer(
        &mut self,
        health: &HealthMonitor,
        from: MemberId,
        request: ProbeFrames,
    ) -> Result<ProbeFrames, Status> {
        let report = request.report.map(|frame| read(self.reports.decode(frame))).transpose()?;
        Ok(ProbeFrames {
            report: report.map(|report| self.reports.encode(0, encode(&health.answer_report(from, report)))),
            probe: Some(self.probes.encode(0, encode(&health.answer_probe(from)))),
        })
    }
}

/// The calling end. It opens with its first probe, and cannot be used after a probe has failed or was cancelled.
pub struct ProbeStream {
    client: Client,
    open: Option<(mpsc::Sender<ProbeFrames>, Streaming<ProbeFrames>)>,
    codec: ProbeCodec,
    pub reports: mpsc::Receiver<PendingReport>,
}

impl ProbeStream {
    pub fn new(client: Client, reports: mpsc::Receiver<PendingReport>) -> ProbeStream {
        ProbeStream { client, open: None, codec: ProbeCodec::default(), reports }
    }

    pub async fn probe(&mut self, report: Option<Bytes>) -> Result<(ProbeResponse, Option<Bytes>), Status> {
        let ended = || Status::unavailable("the stream of probes has ended");
        let request = ProbeFrames { probe: None, report: report.map(|report| self.codec.reports.encode(0, report)) };
        let (_, answers) = match &mut self.open {
            Some(open) => open.0.try_send(request).map(|()| open).map_err(|_| ended())?,
            closed => {
                let (requests, body) = mpsc::channel(1);
                requests.try_send(request).map_err(|_| ended())?;
                closed.insert((requests, self.client.probe(ReceiverStream::new(body)).await?.into_inner()))
            }
        };
        let ProbeFrames { probe, report } = answers.message().await?.ok_or_else(ended)?;
        let report = report.map(|frame| self.codec.reports.decode(frame)).transpose()?;
        Ok((read(self.codec.probes.decode(probe.unwrap_or_default()))?, report))
    }
}
