//! Registrations through a trusted proxy: the address of the upgrade request holds inside Noise.

use std::{
    io::Write,
    sync::{Arc, Mutex},
};

use node::control::noise;
use serde_json::json;

use crate::common::{Connection, Machine, Member, VERSION, within};

#[derive(Clone, Default)]
struct CapturedLog(Arc<Mutex<Vec<u8>>>);

impl Write for CapturedLog {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

async fn dial_from(client: &str, machine: &Machine, member: &Member) -> Connection {
    let stream = member.world.net.connect(&member.server.client_addr().to_string()).await.unwrap();
    // The host ends its line, so that the proxy's header can follow it.
    let (host, key) = (format!("x\r\nX-Forwarded-For: {client}"), member.server.noise_key());
    let stream = noise::connect(stream, &host, &machine.private, &key, VERSION, &member.world.entropy);
    Connection::over(within(stream).await.unwrap()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logins_and_refused_keys_have_the_address_of_the_client() {
    // For the whole process, as the member's tasks run on other threads; only this test has such addresses.
    let log = CapturedLog::default();
    let writer = log.clone();
    let lines = tracing_subscriber::fmt().with_env_filter("admin::refused_keys=warn").with_ansi(false).without_time();
    lines.with_level(false).with_target(false).with_writer(move || writer.clone()).init();
    let member = Member::start_with(|options| options.trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()]).await;

    let machine = Machine::new(1, "tv");
    dial_from("192.0.2.7", &machine, &member).await.register(&machine.registration()).await;
    let state = member.server.cluster().latest();
    assert_eq!(state.logins().values().next().unwrap().source, Some([192, 0, 2, 7].into()));

    let good = member.auth_key().await;
    let wrong = good.replace("sss", "ttt");
    for key in ["nonsense", "nonsense", &wrong, &wrong, &good] {
        let mut request = machine.registration();
        request["Auth"] = json!({"AuthKey": key});
        let answer = dial_from("192.0.2.7", &machine, &member).await.register(&request).await;
        assert_eq!(answer["Error"] == "", key == good, "{answer}");
    }
    let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert_eq!(
        log.lines().filter(|line| line.contains("192.0.2.7")).collect::<Vec<_>>(),
        [r#"pre-auth key refused reason="unknown" from=192.0.2.7 path="/machine/register""#; 2],
        "a repeated attempt is no new guess"
    );
    member.server.drain().await;
}
