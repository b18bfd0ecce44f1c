//! The pages and profiles for Windows and Apple devices.

use crate::common::Member;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_and_profiles_name_the_server() {
    let member = Member::start().await;
    let url = member.server.cluster().latest().settings().server_url.clone();
    for (path, chinese) in [("/windows", "连接 Windows 电脑"), ("/apple", "连接 Apple 设备")] {
        let page = member.get(path).await;
        assert!(page.starts_with("HTTP/1.1 200") && page.contains(&format!("--login-server {url}<")), "{page}");
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nAccept-Language: zh-CN\r\nConnection: close\r\n\r\n");
        assert!(member.http(&request).await.contains(chinese) && !page.contains(chinese));
    }
    let page = member.get("/apple").await;
    for (name, app) in [("ios", "ios"), ("macos-app-store", "macos"), ("macos-standalone", "macsys")] {
        assert_eq!(page.contains(&format!("href=\"/apple/{name}\"")), name != "ios", "{name}");
        let profile = member.get(&format!("/apple/{name}")).await;
        for part in [
            "content-type: application/x-apple-aspen-config".to_owned(),
            format!("<key>PayloadType</key><string>io.tailscale.ipn.{app}</string>"),
            format!("<key>LoginURL</key><string>{url}</string>"),
            format!("<key>ControlURL</key><string>{url}</string>"),
        ] {
            assert!(profile.contains(&part), "{part}: {profile}");
        }
    }
    let unknown = member.get("/apple/watch").await;
    assert!(unknown.starts_with("HTTP/1.1 400") && unknown.contains("macos-standalone"), "{unknown}");
    member.server.drain().await;
}
