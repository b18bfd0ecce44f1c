//! Help and errors follow the locale; what programs read does not.

use std::process::Command;

use super::PROGRAM;

const UNREACHABLE: &str = "users list --socket /nonexistent/hsraft.sock";

/// Exit code, standard output and standard error.
fn run(locale: &str, line: &str) -> (Option<i32>, String, String) {
    let output = Command::new(PROGRAM).args(line.split(' ')).env_clear().env("LANG", locale).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

#[test]
fn help_is_translated() {
    for (line, expected) in [
        ("member --help", "列出集群成员"),
        ("help nodes list", "只显示此用户的节点"),
        ("explain 2001", "集群失去多数派"),
    ] {
        let (code, output, errors) = run("zh_CN", line);
        assert!(code == Some(0) && output.contains(expected) && errors.is_empty(), "{line}: {output}{errors}");
    }
}

#[test]
fn errors_are_translated_and_keep_their_details_and_codes() {
    for (line, expected) in [
        (UNREACHABLE, "该地址上没有成员响应"),
        ("migrate config /nonexistent/config.yaml", "文件不存在"),
        ("nonexistent", "命令用法有误"),
    ] {
        let ((code, output, errors), (english_code, _, english)) = (run("zh_CN", line), run("C", line));
        assert!(output.is_empty() && errors.contains(expected) && errors.contains("nonexistent"), "{line}: {errors}");
        assert_eq!(code, english_code, "{line}");
        assert!(errors.ends_with(&english[english.rfind("[HSR-").unwrap()..]), "{line}: {errors}");
    }
}

#[test]
fn output_for_programs_is_the_same() {
    for line in [
        &format!("{UNREACHABLE} -o json"),
        &format!("{UNREACHABLE} -o yaml"),
        "explain -o json",
        "version",
        "completion zsh",
    ] {
        assert_eq!(run("zh_CN", line), run("C", line), "{line}");
    }
}
