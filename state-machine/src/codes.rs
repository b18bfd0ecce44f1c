//! The table of error codes: what happened, why, and what to do.
//!
//! Programs match on `HSR-nnnn`; people use `hsraft explain HSR-nnnn` or `deploy/runbooks/codes.md`, which a test keeps
//! equal to this table. A number is never reused, even when its error no longer exists.

use std::fmt;

use crate::outcome::Refusal;

/// An entry of the table.
#[derive(Debug, PartialEq, Eq)]
pub struct ErrorCode {
    pub number: u16,
    pub what: &'static str,
    pub why: &'static str,
    pub next: &'static str,
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HSR-{:04}", self.number)
    }
}

impl ErrorCode {
    /// By `HSR-1001`, `hsr-1001` or `1001`.
    pub fn find(text: &str) -> Option<&'static ErrorCode> {
        let digits = text.trim().to_ascii_uppercase();
        let number: u16 = digits.strip_prefix("HSR-").unwrap_or(&digits).parse().ok()?;
        ALL.iter().copied().find(|code| code.number == number)
    }
}

macro_rules! table {
    ($($name:ident $number:literal, $what:literal, $why:literal, $next:literal;)*) => {
        $(
            #[doc = $what]
            pub const $name: ErrorCode = ErrorCode { number: $number, what: $what, why: $why, next: $next };
        )*
        /// The whole table, in order.
        pub const ALL: &[&ErrorCode] = &[$(&$name),*];
    };
}

table! {
    NOT_FOUND 1001, "no object of this kind has that name", "it was never created, was deleted, or the name is misspelt", "list what exists (hsraft users list, nodes list, members, …) and use a name or id from there";
    TAKEN 1002, "the name, prefix or key is already in use", "names are unique among users, members and keys", "choose another name, or rename or delete the one that has it";
    INVALID 1003, "a value is invalid", "the message says which rule it breaks", "correct the value and try again; nothing changed";
    USER_HAS_NODES 1004, "the user still has nodes", "a user can be deleted only without nodes", "delete or move the nodes first: hsraft nodes list --user NAME";
    KEY_UNKNOWN 1005, "the pre-auth key is not known", "it is misspelt, was deleted, or belongs to another cluster", "make a new one: hsraft preauthkeys create";
    KEY_EXPIRED 1006, "the pre-auth key has expired", "keys live for the time given with --expiration", "make a new one: hsraft preauthkeys create";
    KEY_USED 1007, "the pre-auth key was used already", "it is good for one node only", "make a new one, or a reusable one: hsraft preauthkeys create --reusable";
    WRONG_MACHINE 1008, "the node key belongs to another machine", "two machines run with a copy of one state folder", "log the copy out, or delete its state folder and log in again";
    TAGS_NOT_PERMITTED 1009, "the tags are not permitted", "the policy's tagOwners do not name the user or the key", "name the owner in tagOwners, or use a pre-auth key that carries the tags";
    ADDRESSES_EXHAUSTED 1010, "the prefix has no address left", "every address is in use", "delete old nodes, or set a wider prefix";
    LOGIN_OVER 1011, "the login is over", "it was finished, rejected, or waited too long", "start it again on the client: tailscale up";
    POLICY_REJECTED 1012, "the policy was rejected", "it cannot be read, contradicts itself, or one of its tests fails", "the message names line and rule; try with: hsraft policy check --file FILE";
    ALREADY_FOUNDED 1013, "the cluster exists already", "a cluster is founded once", "nothing to do";
    NOT_FOUNDED 1014, "the cluster has not been founded", "the first member is just starting", "try again in a moment";
    ADDRESS_TAKEN 1015, "the address is another node's", "an address belongs to one node at a time", "choose another, or give that node another one first: hsraft nodes set-ip";
    ADDRESS_UNFIT 1016, "the address or range cannot be used", "it lies outside prefixes.v4 and prefixes.v6, or clients reserve it", "choose one inside the prefixes; hsraft explain HSR-1010 when none is left";
    NAME_NOT_OWN 1017, "the name is not the node's own", "a node can get certificates only for its own name", "ask for the name that tailscale status shows; after the node was renamed wait a moment";
    TOO_MANY_RECORDS 1018, "the node has reached the limit of TXT records", "certificates were asked for again and again; a record lives ten minutes", "wait ten minutes; find out why the certificate authority rejects them: runbook cert-dns";
    CHANGED 1020, "it changed since you read it", "somebody else changed it meanwhile; your change would have undone theirs", "read it again, change that version, and try again; nothing changed";
    NOT_HERE 1021, "this server does not support that", "only Tailscale's own service does", "leave it out; /api/v1/docs lists all operations";
    USER_SUSPENDED 1030, "the user is suspended", "an administrator has suspended this account", "ask an administrator, who can undo it: hsraft users restore NAME";
    TOKEN_UNKNOWN 1101, "the join token is not known", "it is misspelt, was revoked, or belongs to another cluster", "make a new one: hsraft token create";
    TOKEN_EXPIRED 1102, "the join token has expired", "tokens live 15 minutes unless --ttl says otherwise", "make a new one: hsraft token create";
    TOKEN_USED 1103, "the join token was used already", "a token admits one member", "make a new one: hsraft token create";

    TOKEN_OUTDATED 1104, "the join token names a certificate authority that was replaced", "hsraft cert rotate-ca ran after the token was made; a token contains the certificate authority of that time", "make a new one: hsraft token create";
    ROTATION_UNDER_WAY 1105, "the certificate authority is being replaced already", "a member that still uses the old one is down or unreachable", "hsraft cert status names it; start it, or remove it: hsraft member remove";
    SECRETS_CHANGED 1106, "a secret changed while all of them were being encrypted again", "somebody else changed one at the same time", "try again; nothing changed";    TOKEN_FROM 1107, "the join token is not for this network", "it was made with --from-cidr, and the new member connects from another network", "join from one of its networks, or make another token: hsraft token create --from-cidr …";
    REPLACES_LIVING 1108, "the member to be replaced is still running", "two members with the same name would conflict", "a dead one can be replaced after 5 s of silence, join waits 15 s for that; stop a running one first, or remove it: hsraft member remove NAME";

    LEVEL_TOO_LOW 1201, "the cluster does not support this yet", "some members ran an older program when it was last looked at, or the upgrade was not finished", "hsraft upgrade status names the members; when all run the new program: hsraft upgrade finalize";
    PROGRAM_TOO_OLD 1202, "a program is too old for the cluster", "this program does not support the cluster's feature level", "run the newer program; hsraft upgrade status shows what each member runs";
    UPGRADE_NOT_YET 1203, "the upgrade cannot be finished yet", "a member does not answer, or its program has not run for long enough", "hsraft upgrade status names it; start it, or wait; --now does not wait";

    SIGN_IN_UNAVAILABLE 1301, "the login provider cannot be reached", "it is down, slow, or unreachable from this member; registered nodes are not affected", "try again in a minute; or register the machine on a server: hsraft nodes register. Reason: this member's log; runbook oidc";
    SIGN_IN_OVER 1302, "this sign-in is over", "it was finished, this page was open for more than 15 minutes, or the login URL is older than 7 days", "start again on the machine: tailscale up";
    SIGN_IN_BROWSER 1303, "this sign-in was started in another browser", "the link was opened in another browser, cookies are blocked, or somebody sent you their link", "do not continue with a link that somebody sent you; open the one that your own machine shows";
    SIGN_IN_REFUSED 1304, "you may not join this network", "the server's rules oidc.allowed_groups, allowed_domains and allowed_users do not include you", "ask whoever runs the network; they find the reason in the member's log";
    SIGN_IN_NOT_PROVED 1305, "the login provider did not confirm your identity", "it refused, or its answer does not belong to this sign-in", "start again on the machine: tailscale up; if it happens again show this page to whoever runs the network";
    SIGN_IN_SETUP 1306, "the members of this server use different login providers", "oidc.issuer and oidc.client_id differ between their configuration files", "make the oidc section the same on all members and restart them";
    SIGN_IN_TOO_MANY 1307, "too many people are signing in at the moment", "the number of sign-ins at once is limited, for each member and for each address", "wait a minute and open the link again";

    CLIENT_UNREADABLE 1401, "the client's request cannot be read", "it was cut off, is damaged, or comes from an unknown program", "try again; update the client, and report it with the member's log when a current one says so";
    CLIENT_TOO_OLD 1402, "the client is too old for this server", "its version of the protocol is no longer supported", "update Tailscale on that machine";
    NOT_SERVED 1403, "this server does not support that", "it is not part of a control server, or a service of Tailscale's own network", "nothing: clients work without it; a browser needs https://SERVER/";

    CERT_DNS_SILENT 1404, "the DNS server did not accept the node's TXT record", "it is down, unreachable from the leader, or refuses the update; or there is no leader", "the leader's log has the reason, hsraft_cert_dns_failures_total counts: runbook cert-dns; the client may try again";
    NODE_DUPLICATED 1405, "too many machines use the keys of one node", "a machine was cloned together with its tailscaled.state", "on each copy: stop tailscaled, delete tailscaled.state, start it and log in again";

    NO_QUORUM 2001, "no majority of the members answers", "too many members are down or cannot reach each other; nothing changed", "hsraft status names those that do not answer; start them. If they are lost for good: runbook backup-and-disaster";
    UNKNOWN_RESULT 2002, "no answer came in time", "the leader failed while it worked; the change may or may not have happened", "check the result before you try again";
    UNFIT 2003, "not possible with the current membership", "it would leave too few voters, or names a member that cannot do it", "hsraft members shows all members and their roles";
    STOPPED 2004, "this member is stopping or has failed", "it is draining, or Raft has stopped", "ask another member; see this one's log";
    NO_SPACE 2020, "the leader's disk is full", "its free space fell below the limit (cluster.disk_low_mib); its reserve was freed, reads continue, and no other voter with free space could become leader", "free or add the space that the message names below cluster.data_dir; writes resume automatically within seconds";
    STATES_DIFFER 2021, "the states of the members differ", "memory, a disk or a program is faulty, and no majority of the voters agrees on one state, so the faulty member is unknown", "hsraft verify --cluster shows who holds which; start the missing voters, or stop the one with a history of faults: runbook backup-and-disaster, section 'States differ'";
    AUDIT_BROKEN 2022, "the audit log is inconsistent", "a row was changed, deleted or inserted by somebody with write access to disks or to the exported file", "compare with the last hash that you stored elsewhere; check who had access; keep the exported file";
    SEALING_KEY_HELD_UP 2023, "the sealing key cannot be replaced now", "every active member must have the new one before it is used, and one of them cannot store it; or there is no recovery key, without which earlier backups could not be decrypted", "follow the message, then try again: hsraft key rotate --sealing-key";
    CERTIFICATE_UNWANTED 2024, "no member uses a certificate from the cluster", "their configuration files name certificate files, or an ACME server", "write cluster.certificate_name: NAME into the configuration in place of tls_cert_path and tls_key_path, and restart";
    FORBIDDEN 2101, "the caller is not allowed to do that", "the API key's role does not allow it", "use a key of another role: hsraft apikeys create";
    UNAUTHORIZED 2102, "the API key is not accepted", "it is misspelt, has expired, or was deleted", "make a new one on a member: hsraft apikeys create";
    TOO_OFTEN 2105, "too many failed attempts from one address", "this makes guessing keys slow", "wait as long as the answer says";
    QUOTA 2120, "the user has reached a limit", "without an administrator's role a user has a limited number of pre-auth keys and changes", "expire keys that you do not need, wait a minute, or ask an administrator";
    REQUEST_KEY_REUSED 2121, "the Idempotency-Key was used for another request", "a key stands for one request with one body; nothing changed", "send the request with a new Idempotency-Key";
    TOO_LARGE 2103, "the request is too large", "the size of requests is limited", "send less at once";
    INTERNAL 2104, "internal error", "a bug, or damaged data", "report it with the last lines of the member's log";

    DRILL_REFUSED 2301, "the drill cannot start or continue", "the cluster is not healthy, a member does not allow drills (cluster.drills), another drill is running, or its session ended", "the message says which; hsraft drill plan NAME shows every condition";
    DRILL_UNKNOWN 2302, "there is no drill of that name", "it is misspelt", "hsraft drill list names them";
    DRILL_RECORD_NONE 2303, "there is no record of that drill", "none was run with records in this folder, or the id is mistyped", "hsraft drill run NAME; or name the folder: --records DIR";
    DRILL_RECORD_DAMAGED 2304, "the record of a drill cannot be read", "its file was changed, or a much newer program wrote it", "look at report.md beside it, or use the program that wrote it";
    DRILL_LAB_ONLY 2305, "this drill is for lab clusters", "it destroys a member's folder", "hsraft lab up --dir lab, then: hsraft drill run NAME --lab lab";
    DRILL_SETUP 2306, "a drill does not reach every member by itself", "cluster.client_url is missing or no URL on one of them", "set it on the member the message names and restart that member";
    DRILL_HALTED 2307, "the drill could not continue", "a step failed; the message says which", "see the timeline in its report, and the log of the member that it names";
    DRILL_STOPPED 2308, "somebody stopped the drill", "Ctrl-C, or hsraft drill stop", "nothing: all faults were removed first";
    WEBHOOK_DEAF 2401, "a webhook could not be delivered", "its URL is unreachable from this member, its certificate is not trusted, or the answer is not 2xx or has an error code", "correct it, then: hsraft webhooks test ID";

    START_OPTION 3002, "the configuration cannot be used, or there is nothing to continue", "a value contradicts another, or the data folder is empty", "the message names file, line and value; check with: hsraft configtest";
    START_NOTHING 3003, "there is nothing to continue", "the data folder is empty, and neither founding nor joining was requested", "hsraft join …, or a configuration that founds: cluster.data_dir names the folder";
    CONFIG_MISSING 3005, "there is no configuration file", "none of the default locations has one, or the given name is wrong", "hsraft serve --config FILE; deploy/config/config.yaml is a start";
    CONFIG_UNREADABLE 3006, "the configuration file cannot be read", "permissions are missing, or it is not text", "the message names the file; the user hsraft runs as must read it";
    CONFIG_WRONG 3007, "a value of the configuration cannot be used", "the message names file, line and key", "correct it; check with: hsraft configtest";
    START_REFUSED 3004, "the cluster refused this member", "the message says why", "correct that, then join again";
    START_TOKEN 3010, "the join token was not accepted", "it is unknown, expired, used, or for another name", "make a new one on a member: hsraft token create";
    START_WRONG_PIN 3011, "the server does not belong to the cluster in the token", "the address is wrong, or the connection is intercepted; nothing secret was sent", "check the address; make the token on the cluster you mean";
    START_UNREACHABLE 3012, "no member could be reached", "wrong address, closed port, or no majority", "open TCP between the members (cluster.peer_listen_addr); hsraft status on a member";
    START_SKEW 3013, "this program is too old for the cluster", "it does not support the cluster's feature level: the upgrade was finished", "run the newer program again; hsraft upgrade status on a member shows what they run";
    START_FOREIGN 3014, "the data folder belongs to another member or cluster", "a copied folder or the wrong volume, or cluster.data_dir names the wrong one", "hsraft data status shows what it holds; use this member's own folder, or run hsraft data set-aside and join";
    START_CLOCK 3015, "the clock is more than five seconds off", "certificates and expiry times depend on it", "set it (NTP) and start again";
    START_PLACE 3016, "a port, folder or file cannot be used", "another process uses it, or permissions or space are missing", "the message names it";
    START_REMOVED 3017, "this member was removed from the cluster", "a removed member cannot return with its old id and certificate", "hsraft data set-aside, then join with a new token";
    START_OUTDATED 3022, "the cluster has another certificate authority than this folder", "the folder was restored from an old copy, or this member was removed while it was down", "hsraft members on another member; replace this one: hsraft join --replace";
    START_DISK 3018, "the data folder cannot be used", "permissions or space are missing, or another process uses it", "the message names folder and reason";
    START_TOKEN_MALFORMED 3019, "the join token cannot be read", "it is incomplete: a token begins with hsr1. and contains no spaces", "copy it once more, or make a new one: hsraft token create";
    START_RELAY 3031, "the relay cannot start", "its port, certificate or key cannot be used", "the message says which; derp.server in the configuration";
    START_CERTIFICATE 3032, "the certificate for clients cannot be used", "a file is missing, damaged, or the key is another's", "the message names it; tls_cert_path and tls_key_path in the configuration";
    START_NO_NOISE_KEY 3033, "the cluster's Noise key is missing", "the state is incomplete", "start again; hsraft status on another member";
    START_PROVIDER 3034, "the login provider cannot be reached", "oidc.only_start_if_oidc_is_available requires it at the start", "start the provider, or set oidc.only_start_if_oidc_is_available: false: registered nodes do not need it";
    START_NOT_FOR_FOUNDING 3021, "no cluster is founded in this folder", "its join never succeeded, or its member was removed; founding would create a second cluster", "hsraft join, as before or with a new token; to create a new cluster there, first: hsraft data set-aside";
    START_LOCKED 3023, "the member is locked", "its sealing key is stored outside its data folder (cluster.sealing_key_path), and the file there is not the cluster's key", "hsraft key unlock FILE on that machine, then start it; see the runbook certificates";
    START_ALREADY 3024, "this machine already has a member", "a machine is set up once; its member starts automatically", "hsraft status shows its state; add another machine with the output of: hsraft token create";
    START_SERVICE 3025, "the service did not start", "the message contains its last log line", "journalctl -u hsraft shows all of it; correct that, then the same command again";
    START_ADDRESS 3026, "the address for the other members is ambiguous", "the machine has several addresses", "say which: --advertise ADDRESS, or cluster.peer_advertise_addr in the configuration";
    START_ADDRESS_UNREACHABLE 3027, "the joining machine and the members cannot reach each other", "an advertised address is private or wrong, or a firewall blocks the peer port", "open the peer port (TCP 7443) in both directions, or use the address that the message names: --advertise ADDRESS";
    START_INTERRUPTED 3028, "a restore, a recovery or hsraft data set-aside was interrupted", "its process ended while it moved files in the data folder; nothing is lost", "run the same command again";
    START_CATCHING_UP 3020, "the member was admitted, but is still catching up", "the state is large or the network slow", "start it again; it continues where it was";
    START_INTEGRITY 3040, "the data folder lost or changed confirmed data", "disk damage, a deleted file, or a folder restored from an old copy", "quarantine.txt has the details; replace the member: hsraft data set-aside, then hsraft join --replace";
    START_FATAL 3070, "Raft or the disk failed", "a write or sync failed; continuing could lose confirmed data", "check the disk; start again; report it if it happens again";

    START_UNFIT 3116, "this machine is too slow for a member", "its disk takes more than a second to sync, so elections might never finish, or its processor lacks needed instructions", "use a faster disk, or set cluster.timing_check: warn; measure again with: hsraft check perf";

    BACKUP_BEHIND 4040, "the newest backup is more than a minute old, or the last attempt failed", "the backup target is down, slow, full or refuses writes; the cluster itself is not affected", "hsraft snapshot agent status shows the target and the reason; backups continue automatically when it works again";
    BACKUP_DAMAGED 4041, "a backup is damaged or cannot be decrypted", "its data changed, a file is missing, or it was made with another key", "use another repository or an older full backup: hsraft snapshot verify TARGET";
    RECOVERY_KEY_OTHER 4042, "the recovery key does not decrypt this backup", "it belongs to another cluster, or was replaced before or after this backup was made", "use the key that was valid then, or --sealing-key-file with a file sealing.key of a member's folder";
    BACKUP_NOT_KEPT 4043, "the backup target did not store what was written", "what was read back differs from what was written", "use another target, and check the disk or bucket";
    BACKUP_NONE 4050, "there are no backups there", "nothing was written yet, or the target is another one", "hsraft snapshot agent status names the cluster's target";
    BACKUP_UNFIT 4051, "the backup cannot be used for this", "there is no full backup before the requested time, or a newer program wrote it", "hsraft snapshot list TARGET shows what it reaches; leave --at out, or use a newer program";
    RECOVERY_KEY_FILE 4052, "that file contains no such key", "it contains something else, or the key is misspelt", "a recovery key begins with hsrk1-; a sealing key is the file sealing.key of a member's folder";
    BACKUP_PLACE 4053, "the backup target is invalid", "a bucket's address or its credentials are missing or wrong", "write for example s3://backups/hsraft, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment";
    RECOVER_NOT_NEEDED 4060, "a forced recovery is not needed", "with this member a majority of the voters can be reached", "start this member as usual: hsraft serve";
    RECOVER_FOLDERS 4061, "cannot recover from these data folders", "they are empty, damaged, quarantined, or of different clusters", "name the folders of members of one cluster, or restore a backup: hsraft snapshot restore";
    RECOVER_UNCONFIRMED 4062, "the loss of data was not confirmed", "the new cluster lacks everything that only the missing members had", "hsraft recover plan --survivor FOLDER prints the whole command";

    NOT_DONE 9001, "the command failed", "the message says why", "see the message";
    USAGE 9002, "invalid command line", "a command, flag or value is unknown, or two of them exclude each other", "hsraft help COMMAND shows an example";
    FILE_UNREADABLE 9003, "a file cannot be read", "permissions are missing, it is not text, or the disk failed", "the message names it; run the command as a user with access";
    FILE_MISSING 9004, "there is no such file", "the name is misspelt, or it was never written", "the message names it";
    FILE_UNWRITABLE 9005, "a file cannot be written", "permissions, space or the folder are missing", "the message names it; choose another path, or free space";
    OUTPUT_BROKEN 9006, "the result could not be written", "the program that reads the output has ended, or the disk is full", "run it again with another output";
    CONFIG_NOT_YAML 9007, "the configuration is not YAML", "a line is not what YAML allows", "the message names the line; check with: hsraft configtest";
    ANSWER_UNREADABLE 9010, "the answer cannot be read", "the server is not hsraft, or a much newer version", "check --address and --socket; hsraft version on both sides";
    CALL_TIMEOUT 9011, "the member did not answer in time", "it is overloaded or unreachable", "see its log; wait longer with --timeout; or ask another member";
    CALL_UNREACHABLE 9012, "no member answers at that address", "hsraft does not run there, or the address is wrong", "hsraft serve; or another way with --socket FILE or --address URL";
    CALL_UNTRUSTED 9013, "the server's certificate is not trusted", "this machine does not trust its issuer, or it is for another name", "name the issuer with --ca-file FILE, or use http:// on a trusted network";
    TRUST_MISSING 9014, "no trusted certificate authorities were found", "this machine has no list of them", "install the package ca-certificates, or name a file with --ca-file";
    NO_LONGER_MEMBER 9015, "the member that answers was removed from the cluster", "it still runs", "ask another member: --address URL";
    WHICH 9016, "name or ID missing", "the command needs it", "the message names the flag";
    AMBIGUOUS 9017, "several objects match", "the name or address is not unique", "use the id: hsraft users list, hsraft nodes list";
    NO_RANDOMNESS 9018, "the operating system returned no random bytes", "its random number generator fails", "check the machine; keys made without it would be insecure";
    SERVER_WORD 9019, "this command belongs to the server program", "serve, join and configtest start a member", "run it as hsraft";
    FLAG_MISSING 9020, "a flag is missing", "the command requires it", "the message names it";
    CODE_UNKNOWN 9021, "there is no such code", "codes look like HSR-2001", "hsraft explain shows all";
    ADDRESS_WRONG 9022, "the address is invalid", "it is neither a URL nor a host with a port", "write for example https://hs.example.com";
    API_KEY_MISSING 9023, "there is no API key", "members on other machines require one", "hsraft apikeys create on a member; then HSRAFT_CLI_API_KEY=…";
    SPAN_WRONG 9024, "invalid duration", "a duration is a number with a unit", "write for example 90s, 15m or 24h";
    UPGRADE_OTHER_PROGRAM 9025, "this program was asked about another version", "a program knows only its own formats", "run the check with that program: ./hsraft-new upgrade check";
    NOT_A_CHECK_ID 9026, "that is not the id of a connection", "ids are letters and digits", "hsraft ssh list shows them";
    FORMAT_UNFIT 9027, "this command does not support that output format", "md and html are for reports", "hsraft drill report -o html";
    SCRUB_NONE 9028, "nothing was read", "the member stopped or restarted meanwhile", "try again: hsraft verify --deep";
    REQUEST_UNWRITABLE 9030, "the request cannot be encoded", "a value is not allowed in a request", "the message names it";
    TLS_SETUP 9031, "TLS cannot be set up", "the TLS library refuses the settings", "report it with the message";
    SILENT_REFUSAL 9032, "the server refused without a reason", "probably the answer is from a proxy, not from hsraft", "see the logs of the proxy and of the member";

    RESTART_NOT_YET 9041, "it is not this member's turn to restart yet", "members restart one after the other, and only while all others are available", "the message names the member that is waited for; run hsraft restart again";
    RESTART_NO_SERVICE 9042, "it is unknown how to restart this member", "there is no systemd service hsraft that runs here", "name the command: hsraft restart --command 'docker restart hsraft'";
    RESTART_FAILED 9043, "the member did not come back after the restart", "its service did not start, or it has not caught up with the others", "journalctl -u hsraft says why; other members wait until it is back";

    LAB_ABSENT 9101, "there is no lab cluster", "none was started in this folder", "hsraft lab up";
    LAB_MEMBER 9102, "the lab cluster has no member of this name", "it is misspelt, or the lab cluster is smaller", "hsraft lab status names them";
    LAB_SIZE 9103, "a lab cluster of this size is not possible", "it has between one and seven members", "hsraft lab up --members 3";
    LAB_PORTS 9104, "the ports are not usable", "each member takes ten ports from --base-port on", "choose for example --base-port 18080";
    LAB_PATH 9105, "the folder's name is too long", "a unix socket's path is bounded by the operating system", "choose a shorter --dir";
    LAB_START 9106, "a member of the lab cluster did not start", "the end of its log says why", "correct that, then: hsraft lab up";
    LAB_SIGNAL 9107, "a process of the lab cluster cannot be signalled", "it belongs to another user, or is stuck", "check it with ps";
    LAB_RUNNING 9108, "the member is running", "it cannot be started twice", "hsraft lab kill MEMBER first";
    LAB_STOPPED 9109, "the member is not running", "it was stopped or killed", "hsraft lab start MEMBER";
    LAB_NOT_JOINED 9110, "the member has not joined yet", "its join was interrupted", "hsraft lab up continues it";
    LAB_MEMORY 9111, "the lab cluster's state file is damaged", "it was changed from outside", "hsraft lab down, then up again";
    LAB_SLOW 9112, "the lab cluster did not come up in time", "the machine is slow or busy", "hsraft lab up again; it continues where it was";

    IMPORT_SOURCE 9201, "the database cannot be imported", "it is not a SQLite file, or not Headscale's", "the message says what was found";
    IMPORT_OUTSIDE 9202, "a node has an address outside the cluster's prefixes", "addresses are kept when a tailnet moves", "give the cluster the prefixes of Headscale's configuration first";
    NOISE_KEY_FILE 9203, "that is not a private key of Headscale", "the file contains something else", "name noise_private.key, or noise.private_key_path";
    NOISE_KEY_OTHER 9204, "the cluster has another Noise key", "clients trust only the key that they know, so none could reconnect", "found the cluster with that key, or say --force and log every client in anew";
    EXPORT_FAILED 9205, "the database cannot be written", "the file exists, or permissions or space are missing", "the message says which";
    IMPORT_OTHERS 9206, "the cluster has other rows with the ids of the import", "users, nodes and pre-auth keys keep their ids", "delete what the message names, or import into a new cluster first";
    MOVE_FAILED 9207, "the move from Headscale failed", "a step failed, and all changes were undone", "the message says which step; correct that, then run the same command again";
    MOVE_UNPREPARED 9208, "hsraft is not installed as a service here", "its unit or its user is missing", "install the package of hsraft, then run the same command again";
    IMPORT_WIDENS 9209, "the import would widen access", "the policy allows something here that it did not allow in that release of Headscale", "--dry-run names the rules and nodes; correct the cause, or go on with --accept-wider-access";

    POLICY_NONE 9301, "no policy was ever set", "every node may reach every other", "hsraft policy set --file FILE";
    POLICY_CONVERT 9302, "the policy cannot be converted automatically", "a part of it is invalid, or can only be written with another meaning", "the message names it; change it by hand";
    SCENARIO_WRONG 9303, "the scenario is invalid", "the JSON does not have the expected fields", "hsraft policy preview --help";
    POLICY_BYPASS 9304, "the policy cannot be written to the database directly", "all members must apply the same changes", "leave the flag out: any member accepts the policy";
}

impl Refusal {
    /// The entry for this refusal.
    pub fn code(&self) -> &'static ErrorCode {
        match self {
            Refusal::NotFound { .. } => &NOT_FOUND,
            Refusal::Taken { .. } => &TAKEN,
            Refusal::Invalid { .. } => &INVALID,
            Refusal::UserHasNodes { .. } => &USER_HAS_NODES,
            Refusal::UserSuspended { .. } => &USER_SUSPENDED,
            Refusal::KeyUnknown => &KEY_UNKNOWN,
            Refusal::KeyExpired => &KEY_EXPIRED,
            Refusal::KeyUsed => &KEY_USED,
            Refusal::WrongMachine => &WRONG_MACHINE,
            Refusal::TagsNotPermitted { .. } => &TAGS_NOT_PERMITTED,
            Refusal::AddressesExhausted { .. } => &ADDRESSES_EXHAUSTED,
            Refusal::AddressTaken { .. } => &ADDRESS_TAKEN,
            Refusal::AddressUnfit { .. } => &ADDRESS_UNFIT,
            Refusal::NameNotOwn { .. } => &NAME_NOT_OWN,
            Refusal::TooManyRecords { .. } => &TOO_MANY_RECORDS,
            Refusal::TokenUnknown => &TOKEN_UNKNOWN,
            Refusal::TokenExpired => &TOKEN_EXPIRED,
            Refusal::TokenUsed => &TOKEN_USED,
            Refusal::TokenOutdated => &TOKEN_OUTDATED,
            Refusal::RotationUnderWay { .. } => &ROTATION_UNDER_WAY,
            Refusal::SecretsChanged => &SECRETS_CHANGED,
            Refusal::Changed { .. } => &CHANGED,
            Refusal::AlreadyFounded => &ALREADY_FOUNDED,
            Refusal::NotFounded => &NOT_FOUNDED,
            Refusal::LoginOver => &LOGIN_OVER,
            Refusal::PolicyRejected { .. } => &POLICY_REJECTED,
            Refusal::LevelTooLow { .. } => &LEVEL_TOO_LOW,
            Refusal::ProgramTooOld { .. } => &PROGRAM_TOO_OLD,
            Refusal::UpgradeNotYet { .. } => &UPGRADE_NOT_YET,
        }
    }
}

/// The table in Markdown.
pub fn codes_markdown() -> String {
    let mut page = String::from(
        "# What the codes mean\n\nEvery error ends with a code that never changes. `hsraft explain HSR-nnnn` shows the same. This page is written by a\n\
         test from `state-machine/src/codes.rs`; change it there.\n",
    );
    let mut chapter = 0;
    for code in ALL {
        if code.number / 1000 != chapter {
            chapter = code.number / 1000;
            let title = match chapter {
                1 => "Requests",
                2 => "The cluster and the caller",
                3 => "A member does not start",
                4 => "Backups",
                9 => "The command line",
                _ => "More",
            };
            page += &format!("\n## {title}\n\n| code | what | why | next |\n|---|---|---|---|\n");
        }
        let cell = |text: &str| text.replace('|', "\\|");
        page += &format!("| {code} | {} | {} | {} |\n", cell(code.what), cell(code.why), cell(code.next));
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_unique_and_found_again() {
        let mut numbers: Vec<u16> = ALL.iter().map(|code| code.number).collect();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len(), ALL.len());
        for code in ALL {
            assert_eq!(ErrorCode::find(&code.to_string()), Some(*code));
            assert!(!code.what.is_empty() && !code.why.is_empty() && !code.next.is_empty(), "{code}");
        }
        assert_eq!(ErrorCode::find("hsr-1001"), Some(&NOT_FOUND));
        assert_eq!(ErrorCode::find("1001"), Some(&NOT_FOUND));
        assert_eq!(ErrorCode::find("HSR-7"), None);
    }
}
