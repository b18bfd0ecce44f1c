//! The grammar of the command line.

use super::*;

#[test]
fn the_grammar_is_sound() {
    command().debug_assert();
}

/// Every form Headscale or its users know is understood.
#[test]
fn words_of_headscale() {
    let lines = [
        "users create alice",
        "user c alice",
        "namespaces create alice",
        "ns new alice",
        "users create alice -d Alice -e a@x.org -p https://x.org/a.png",
        "users list",
        "users ls -n alice",
        "user show --email a@x.org",
        "users list -i 3",
        "users list -i -1",
        "users destroy -n alice --force",
        "users delete -i 1",
        "users destroy alice",
        "users rename -i 1 -r bob",
        "users mv --name alice --new-name bob",
        "users rename alice bob",
        "preauthkeys create -u 1",
        "preauthkey c --user alice --reusable --ephemeral -e 90d --tags tag:a,tag:b",
        "authkey new -u 1 --expiration 1y",
        "pre create --expiry 24h -n alice",
        "preauthkeys list",
        "pre ls",
        "authkey show",
        "preauthkeys list --user alice",
        "preauthkeys expire -i 3",
        "preauthkeys revoke --id 3",
        "pre exp -i 3",
        "pre e -i 3",
        "preauthkeys expire --user alice hskey-auth-x",
        "preauthkeys delete --id 3",
        "pre del -i 3",
        "pre rm -i 3",
        "pre d -i 3",
        "nodes list",
        "node ls -u alice",
        "machines show",
        "machine list -n alice",
        "nodes list -t",
        "nodes list --identifier prod-web-bj-001",
        "-n guest node ls -t",
        "auth list",
        "nodes list-routes",
        "nodes lsr -i 3",
        "nodes routes",
        "nodes register -u alice -k hskey-authreq-x",
        "nodes register --key x --namespace alice",
        "-u alice nodes register --key x",
        "nodes expire -i 1",
        "nodes logout -i 1 -e 2030-01-01T00:00:00Z",
        "nodes exp -i 1 -d",
        "nodes e --identifier 1 --disable",
        "nodes rename -i 1 desk",
        "nodes rename desk -i 1",
        "nodes rename -i 1 -n desk",
        "nodes delete -i 1 --force",
        "nodes del -i 1",
        "nodes tag -i 1 -t tag:a,tag:b",
        "nodes tags -i 1 -t tag:a -t tag:b",
        "nodes t -i 1 -t tag:a",
        "nodes approve-routes -i 1 -r 10.0.0.0/8,::/0",
        "nodes approve-routes -i 1 -r ''",
        "nodes move -i 1 -u bob",
        "nodes backfillips --force",
        "apikeys create -e 30d",
        "apikey c",
        "api new",
        "apikeys list",
        "api ls",
        "api show",
        "apikeys expire -p abc",
        "apikeys revoke -i 1",
        "api exp --id 1",
        "api e -i 1",
        "apikeys delete -p abc",
        "api remove -i 1",
        "api del -i 1",
        "policy get",
        "policy show",
        "policy view",
        "policy fetch",
        "policy set -f p.hujson",
        "policy check -f p.hujson",
        "policy put -f x",
        "policy update --file x",
        "policy set -f x --bypass-grpc-and-access-database-directly",
        "policy get --bypass-server-and-access-database-directly",
        "auth register --auth-id x -u alice",
        "auth reject --auth-id x",
        "auth approve --auth-id x",
        "routes list",
        "routes list -i 3 -o json",
        "route ls",
        "routes enable -r 12",
        "routes disable --route 12",
        "routes delete -r 12",
        "debug create-node --name x -u alice -k k -r 10.0.0.0/8 -r ::/0",
        "generate private-key",
        "gen private-key -o json",
        "completion bash",
        "completion zsh --name headscale",
        "generate manual /tmp/x",
        "serve --migrate-only",
        "migrate import --from headscale --db x.sqlite --dry-run",
        "migrate import --noise-key k -c x.yaml",
        "migrate export --to headscale --db x.sqlite",
        "health",
        "version",
        "version -o json",
        "configtest -c x.yaml",
        "serve",
        "serve -c x.yaml",
        "-c x.yaml serve",
        "join 10.0.0.1:7443 --token t",
        "join a:1,b:2 --token t -c x.yaml",
        "member list",
        "member list --watch",
        "member remove hs2",
        "member remove hs2 --risk-quorum --yes",
        "member promote hs4",
        "member demote hs4",
        "member drain",
        "member drain hs2",
        "member undrain hs2",
        "member leave --drain-timeout 1m",
        "member leave --wipe --data-dir /var/lib/hsraft",
        "key unlock /mnt/sealing.key --to /run/hsraft/sealing.key",
        "join a:1 --token t --replace hs3",
        "status -o yaml",
        "member token create --ttl 1h --name hs2 --role learner",
        "member token list",
        "member token revoke abc",
        "member transfer-leader",
        "cluster verify",
        "cluster verify --cluster --deep",
        "cluster verify --deep --data-dir d",
        "backup save x.hsfull",
        "backup list /backup",
        "backup list s3://backups/ours",
        "backup save s3://backups/ours",
        "backup status",
        "cluster recover plan --survivor a --survivor b --backup s3://backups/ours",
        "backup inspect x.hsfull",
        "backup verify /backup --restore-dry-run --recovery-key-file k",
        "backup prune /backup --keep 24h,7d,4w",
        "backup restore /backup --data-dir d --name hs1 --recovery-key-file k --at 2026-09-01T10:00:00Z",
        "cluster recover plan --survivor a --survivor b",
        "cluster recover --force-new-cluster --data-dir d --expect-last-log 9 --acknowledge-data-loss",
        "cluster cert status",
        "cluster cert renew hs2",
        "cluster cert rotate-ca --wait 5m",
        "key rotate",
        "key rotate --sealing-key",
        "key recovery create",
        "explain",
        "explain HSR-2001",
        "key recovery confirm hsrk1-x",
        "member transfer-leader --to hs2",
        "lab up",
        "lab up --members 3 --dir x --base-port 9000 -o json",
        "lab status --dir x",
        "lab kill hs1",
        "lab start hs1 --dir x",
        "lab down",
        "-o json-line users list",
        "users list -o yaml --socket /x",
        "users list --address https://x --insecure --timeout 3s",
    ];
    for line in lines {
        let words = ["hsraft"].into_iter().chain(line.split(' ').map(|word| if word == "''" { "" } else { word }));
        let words = cobra_syntax::accept_cobra_syntax(words.map(OsString::from).collect());
        if let Err(error) = Cli::try_parse_from(words) {
            panic!("{line}: {error}");
        }
    }
}

#[test]
fn nonsense_is_refused_with_exit_code_2() {
    for line in [
        "nodes",
        "users rename -i 1 -o xml",
        "nodes list -i 1 -u alice",
        "apikeys expire",
        "apikeys expire -i 1 -p abc",
        "nodes expire -i 1 -d -e 2030-01-01T00:00:00Z",
        "preauthkeys create -e tomorrow",
        "member token create --role king",
        "dance",
    ] {
        let error = Cli::try_parse_from(["hsraft"].into_iter().chain(line.split(' '))).expect_err(line);
        assert_eq!(error.exit_code(), 2, "{line}");
    }
}

#[test]
fn a_command_without_its_noun_is_refused_with_its_full_name() {
    for (word, full) in [("restart", "hsraft member restart"), ("history", "hsraft cluster history")] {
        let error = with_full_commands(command().try_get_matches_from(["hsraft", word]).unwrap_err());
        assert!(error.exit_code() == 2 && error.to_string().contains(full), "{error}");
    }
}

/// Every word a person types comes with an example.
#[test]
fn help_has_examples() {
    fn leaves(command: &clap::Command, path: String, without: &mut Vec<String>) {
        let mut below =
            command.get_subcommands().filter(|sub| !sub.is_hide_set() && sub.get_name() != "help").peekable();
        if below.peek().is_none() && command.get_after_help().is_none() {
            without.push(path.clone());
        }
        for sub in below {
            leaves(sub, format!("{path} {}", sub.get_name()), without);
        }
    }
    let mut without = Vec::new();
    leaves(&command(), "hsraft".into(), &mut without);
    // `status` explains its exit codes in its own line.
    assert_eq!(without, ["hsraft status"; 0]);
}
