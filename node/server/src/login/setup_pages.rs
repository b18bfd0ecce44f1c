//! How to install a client and connect it. Open to everybody: the pages show nothing but the server's URL and the mirror.

use axum::{
    Router,
    extract::{Path, State as Shared},
    response::{IntoResponse, Redirect, Response},
    routing::get,
};
use http::{HeaderMap, StatusCode, header};
use raft::Cluster;
use state_machine::codes;

use super::{
    apple_profile::{self, APPS, AppleApp},
    pages::{self, Language, escaped},
};

/// The pages and the profiles.
pub fn router(cluster: Cluster) -> Router {
    Router::new()
        .route("/windows", get(windows))
        .route("/apple", get(apple))
        .route("/apple/{app}", get(profile))
        .route("/android", get(android))
        .route("/linux", get(linux))
        .route("/install.sh", get(install_script))
        .route("/download/{system}", get(to_download))
        .with_state(cluster)
}

/// Each system as Tailscale's download site names it, and its file on a mirror. Apple's phones have only the App Store.
const DOWNLOADS: [(&str, Option<&str>); 5] = [
    ("windows", Some("tailscale-setup-latest.exe")),
    ("mac", Some("Tailscale-latest-macos.pkg")),
    ("android", Some("tailscale-android.apk")),
    ("linux", Some("tailscale_latest_amd64.tgz")),
    ("ios", None),
];

async fn to_download(Shared(cluster): Shared<Cluster>, Path(system): Path<String>) -> Response {
    let Some((system, file)) = DOWNLOADS.into_iter().find(|(name, _)| *name == system) else {
        let names = DOWNLOADS.map(|(name, _)| name).join(", ");
        let text =
            format!("no such system; the path after /download/ must be one of: {names} [{}]\n", codes::NOT_FOUND);
        return (StatusCode::NOT_FOUND, text).into_response();
    };
    let mirror = cluster.latest().settings().download_url.clone();
    let url = match file.filter(|_| !mirror.is_empty()) {
        Some(file) => format!("{mirror}/{file}"),
        None => format!("https://tailscale.com/download/{system}"),
    };
    Redirect::temporary(&url).into_response()
}

async fn install_script(Shared(cluster): Shared<Cluster>) -> Response {
    let settings = cluster.latest().settings().clone();
    let [server, mirror] = [&settings.server_url, &settings.download_url].map(|url| state_machine::shell_word(url));
    let script =
        include_str!("install.sh").replacen("server='' mirror=''", &format!("server={server} mirror={mirror}"), 1);
    ([(header::CONTENT_TYPE, "text/plain; charset=utf-8"), (header::CACHE_CONTROL, "no-cache")], script).into_response()
}

async fn linux(Shared(cluster): Shared<Cluster>, headers: HeaderMap) -> Response {
    let (language, url) = (Language::of(&headers), server_url(&cluster));
    let line = format!("curl -fsSL {} | sudo sh", state_machine::shell_word(&format!("{url}/install.sh")));
    let run =
        language.choose("This installs Tailscale if necessary, and logs in:", "以下命令会按需安装 Tailscale 并登录：");
    let inner = steps(&[run.to_owned() + &pages::command(&line), follow_link(language)])
        + &format!(
            "<h2>{}</h2><p>{}</p>{}",
            language.choose("Servers", "服务器"),
            language.choose("With a pre-auth key, you do not need a browser:", "使用预认证密钥时无需浏览器："),
            pages::command(&format!("{line} -s -- --auth-key=KEY")),
        );
    pages::page(StatusCode::OK, language, language.choose("Connect a Linux computer", "连接 Linux 电脑"), &inner)
}

async fn android(Shared(cluster): Shared<Cluster>, headers: HeaderMap) -> Response {
    let language = Language::of(&headers);
    let choose_server = language.choose(
        "In the app, open the settings and then <b>Accounts</b>, tap ⋮, choose <b>Use an alternate server</b> and enter:",
        "在应用中打开设置，进入 <b>Accounts</b>，点按 ⋮，选择 <b>Use an alternate server</b>，然后输入：",
    );
    let choose_server = choose_server.to_owned() + &pages::command(&server_url(&cluster));
    let inner = steps(&[download(language, "android"), choose_server, follow_link(language)]);
    pages::page(StatusCode::OK, language, language.choose("Connect an Android device", "连接 Android 设备"), &inner)
}

/// From the settings, not from the request: its `Host` may be one member's, or anything.
fn server_url(cluster: &Cluster) -> String {
    cluster.latest().settings().server_url.clone()
}

async fn windows(Shared(cluster): Shared<Cluster>, headers: HeaderMap) -> Response {
    let (language, url) = (Language::of(&headers), server_url(&cluster));
    let inner = steps(&[
        download(language, "windows"),
        language.choose("In PowerShell, run:", "在 PowerShell 中运行：").to_owned() + &login_command(&url),
        follow_link(language),
    ]) + &format!(
        "<h2>{}</h2><p>{}</p>{}",
        language.choose("Servers and shared computers", "服务器和共用电脑"),
        language.choose(
            "With a pre-auth key from your administrator, you do not need a browser, and the computer stays connected \
             after you sign out of Windows:",
            "使用管理员提供的预认证密钥时无需浏览器，注销 Windows 后也保持连接："
        ),
        pages::command(&format!("tailscale up --login-server {url} --auth-key KEY --unattended")),
    );
    pages::page(StatusCode::OK, language, language.choose("Connect a Windows computer", "连接 Windows 电脑"), &inner)
}

async fn apple(Shared(cluster): Shared<Cluster>, headers: HeaderMap) -> Response {
    let (language, url) = (Language::of(&headers), server_url(&cluster));
    let with_url = |english, chinese| language.choose(english, chinese).to_owned() + &pages::command(&url);
    let phone = steps(&[
        download(language, "ios"),
        with_url(
            "On the app's login screen, open the menu, choose <b>Use custom coordination server</b> and enter:",
            "在应用的登录界面打开菜单，选择 <b>Use custom coordination server</b>，然后输入：",
        ),
        follow_link(language),
    ]);
    let mac = steps(&[
        download(language, "mac"),
        language.choose("In Terminal, run:", "在“终端”中运行：").to_owned()
            + &login_command(&url)
            + language.choose(
                "If the command is not found, hold Option, click Tailscale in the menu bar, and add an account under \
                 <b>Debug → Custom Login Server</b>.",
                "如果找不到该命令，请按住 Option 键点按菜单栏中的 Tailscale，在 <b>Debug → Custom Login Server</b> 下添加账户。",
            ),
        follow_link(language),
    ]);
    let tv = steps(&[
        language.choose("Install Tailscale from the App Store.", "从 App Store 安装 Tailscale。").to_owned(),
        with_url(
            "Under <b>Settings → Apps → Tailscale</b>, set the alternate coordination server to:",
            "在<b>设置 → App → Tailscale</b> 中，将 Alternate Coordination Server URL 设为：",
        ),
        language
            .choose(
                "Open the app and scan its QR code, or ask your administrator to find the login with <code>hsraft auth \
                 list</code> and approve it.",
                "打开应用并扫描二维码；也可以请管理员用 <code>hsraft auth list</code> 找到此登录并批准。",
            )
            .to_owned(),
    ]);
    let link = |app: AppleApp, english, chinese| {
        format!("<li><a href=\"/apple/{}\">{}</a></li>", app.name, language.choose(english, chinese))
    };
    let inner = format!(
        "<h2>{}</h2>{phone}<h2>Mac</h2>{mac}<h2>Apple TV</h2>{tv}<h2>{}</h2><p>{}</p><ul>{}{}</ul>",
        language.choose("iPhone and iPad", "iPhone 和 iPad"),
        language.choose("Configuration profiles for a Mac", "Mac 配置描述文件"),
        language.choose(
            "A profile configures the server address for you. Download it, install it in Settings, then restart \
             Tailscale and log in. The profile is not signed and changes no other settings.",
            "描述文件可以代为设置服务器地址。下载后在“设置”中安装，然后重启 Tailscale 并登录。文件未签名，不会更改其他设置。"
        ),
        link(apple_profile::MACOS_APP_STORE, "Mac (App Store version)", "Mac（App Store 版）"),
        link(apple_profile::MACOS_STANDALONE, "Mac (standalone version from tailscale.com)", "Mac（tailscale.com 独立版）"),
    );
    pages::page(StatusCode::OK, language, language.choose("Connect an Apple device", "连接 Apple 设备"), &inner)
}

async fn profile(Shared(cluster): Shared<Cluster>, Path(name): Path<String>) -> Response {
    let Some(app) = APPS.iter().find(|app| app.name == name) else {
        let names = APPS.map(|app| app.name).join(", ");
        let text = format!("no such profile; the path after /apple/ must be one of: {names} [{}]\n", codes::NOT_FOUND);
        // 400, as Headscale answers.
        return (StatusCode::BAD_REQUEST, text).into_response();
    };
    let headers = [
        (header::CONTENT_TYPE, apple_profile::MEDIA_TYPE.to_owned()),
        // macOS knows a downloaded profile by its extension.
        (header::CONTENT_DISPOSITION, format!("inline; filename=\"hsraft-{}.mobileconfig\"", app.name)),
        (header::CACHE_CONTROL, "no-cache".to_owned()),
    ];
    (headers, app.profile(&server_url(&cluster))).into_response()
}

/// A numbered list of HTML that is already escaped.
fn steps(steps: &[String]) -> String {
    format!("<ol><li>{}</li></ol>", steps.join("</li><li>"))
}

fn download(language: Language, system: &str) -> String {
    let text = language.choose("Install Tailscale", "安装 Tailscale");
    format!("<a href=\"/download/{}\">{text}</a>{}", escaped(system), language.choose(".", "。"))
}

fn login_command(url: &str) -> String {
    pages::command(&format!("tailscale login --login-server {url}"))
}

fn follow_link(language: Language) -> String {
    let text = language.choose(
        "Open the link that Tailscale shows. Sign in there, or send the link to your administrator.",
        "打开 Tailscale 显示的链接并登录，或把链接发给管理员。",
    );
    text.to_owned()
}
