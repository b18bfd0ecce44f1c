//! The table of error codes: what happened, why, and what to do.
//!
//! Programs match on `HSR-nnnn`; people use `hsraft explain HSR-nnnn` or `docs/reference/error-codes.md`, which a test
//! keeps equal to this table. A number is never reused, even when its error no longer exists.
//!
//! A cause or advice that begins with "the message" is not appended to that message. A command follows a colon and ends
//! at the next semicolon, so that the page can format it.

mod procedures;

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
    NOT_FOUND 1001, "the object was not found", "it was never created, it was deleted, or its name is misspelled", "list the existing objects (hsraft users list, nodes list, members, …) and use a name or ID from the list";
    TAKEN 1002, "the name, prefix or key is already in use", "names of users, members and keys must be unique, and nodes, services and extra DNS records share one set of names", "choose another name, or rename or delete the object that uses it";
    INVALID 1003, "a value is invalid", "the message describes the rule that the value violates", "correct the value and try again; nothing was changed";
    USER_HAS_NODES 1004, "the user still has nodes", "a user who owns nodes cannot be deleted", "delete or move the nodes first; to list them, run: hsraft nodes list --user NAME";
    KEY_UNKNOWN 1005, "the pre-auth key is unknown", "the key is mistyped, was deleted, or belongs to another cluster", "create a new key: hsraft preauthkeys create";
    KEY_EXPIRED 1006, "the pre-auth key has expired", "a key is valid only for the time set with --expiration", "create a new key: hsraft preauthkeys create";
    KEY_USED 1007, "the pre-auth key has already been used", "a single-use key can register only one node", "create a new key, or a reusable one: hsraft preauthkeys create --reusable";
    WRONG_MACHINE 1008, "the node key belongs to another machine", "two machines use copies of the same Tailscale state directory", "log out on the copy, or delete its state directory and log in again";
    TAGS_NOT_PERMITTED 1009, "the tags are not permitted", "tagOwners in the policy does not define a tag, or does not list the user or the key as its owner", "add the tag and its owner to tagOwners, or use a pre-auth key that has the tags";
    ADDRESSES_EXHAUSTED 1010, "no address is left in the prefix", "every address is in use", "delete unused nodes, or configure a wider prefix";
    LOGIN_OVER 1011, "the login is no longer valid", "it was completed, was rejected, or has expired", "start a new login on the client: tailscale up";
    POLICY_REJECTED 1012, "the policy was rejected", "it has a syntax error, is inconsistent, or fails one of its tests", "the message shows the line and the rule; to test a fix, run: hsraft policy check --file FILE";
    ALREADY_FOUNDED 1013, "the cluster already exists", "a cluster can be created only once", "no action is needed";
    NOT_FOUNDED 1014, "the cluster has not been created yet", "the first member is still starting", "try again in a moment";
    ADDRESS_TAKEN 1015, "the address is in use by another node or service", "an address has only one owner at a time", "choose another address, or change the address of its owner first; for a node, run: hsraft nodes set-ip";
    ADDRESS_UNFIT 1016, "the address or range cannot be used", "the message shows whether it is outside prefixes.v4 and prefixes.v6, or is reserved", "choose one inside the prefixes; if none is left, see HSR-1010";
    NAME_NOT_OWN 1017, "the name does not belong to the node", "a node can get certificates only for its own name and for the services that it is approved to host", "request the name that tailscale status shows; if the node was just renamed, wait a moment";
    TOO_MANY_RECORDS 1018, "the node has reached the limit of TXT records", "the node requested certificates repeatedly, and each record is kept for ten minutes", "wait ten minutes, and find out why the CA rejects the requests; see docs/tailnet/https-certificates.md";
    CHANGED 1020, "the object changed since you read it", "someone else changed it, and your change would have overwritten theirs", "read it again, apply your change to the new version, and retry; nothing was changed";
    NOT_HERE 1021, "this server does not support the operation", "it is available only in Tailscale's hosted service", "omit it from the request; /api/v1/docs lists the supported operations";
    USER_SUSPENDED 1030, "the user is suspended", "an administrator has suspended this account", "ask an administrator to restore the user: hsraft users restore NAME";
    TOKEN_UNKNOWN 1101, "the join token is unknown", "the token is mistyped, was revoked, or belongs to another cluster", "create a new token: hsraft member token create";
    TOKEN_EXPIRED 1102, "the join token has expired", "a token is valid for 15 minutes unless it was created with --ttl", "create a new token: hsraft member token create";
    TOKEN_USED 1103, "the join token has already been used", "a token admits only the number of members that it was created for", "create a new token: hsraft member token create";

    TOKEN_OUTDATED 1104, "the join token refers to a CA that was replaced", "the CA was rotated after the token was created", "create a new token: hsraft member token create";
    ROTATION_UNDER_WAY 1105, "a CA rotation is already in progress", "a member that still uses the old CA is down or unreachable", "find the member: hsraft cluster cert status; start it, or remove it: hsraft member remove";
    SECRETS_CHANGED 1106, "a secret changed while the secrets were being re-encrypted", "someone else changed a secret at the same time", "try again; nothing was changed";
    TOKEN_FROM 1107, "the join token is not valid from this network", "it was created with --from-cidr, and the new member connects from another network", "join from an allowed network, or create another token: hsraft member token create --from-cidr …";
    REPLACES_LIVING 1108, "the member to be replaced is still running", "two members with the same name would conflict", "stop the old member first, or remove it: hsraft member remove NAME; a member can be replaced after 5 s without a response, and join waits up to 15 s for that";

    LEVEL_TOO_LOW 1201, "the cluster does not support this yet", "some members run an older version, or the upgrade has not been finalized", "check the members' versions: hsraft cluster upgrade status; after upgrading all of them, run: hsraft cluster upgrade finalize";
    PROGRAM_TOO_OLD 1202, "a member's version is too old for the cluster", "that version does not support the cluster's feature level", "run a newer version; to see each member's version, run: hsraft cluster upgrade status";
    UPGRADE_NOT_YET 1203, "the upgrade cannot be finalized yet", "a member is unreachable, or has not run the new version for long enough", "find the member: hsraft cluster upgrade status; start it or wait, or pass --now to skip the waiting period";
    UPGRADE_NOT_ROLLING 1204, "this version cannot be rolled into the cluster", "the cluster has skipped the previous release, or has not finalized it", "run the previous release on all members and finalize it; or stop all members, install this version on each, and start them all";
    RAISE_PENDING 1205, "the member does not serve until its data from an earlier release is raised", "another member has not started with this version, or someone must choose the administrators", "the message says what is missing; see: hsraft cluster upgrade status";
    ADMINS_UNCHOSEN 1206, "someone must choose the administrators", "in this data from 0.1.0, autogroup:admin matches every user; afterwards it matches only owners and admins", "name the users who stay in it with --admins NAME,NAME, or pass --admins= to keep only the oldest user";

    SIGN_IN_UNAVAILABLE 1301, "the identity provider cannot be reached", "it is down, slow, or unreachable from this member; registered nodes are not affected", "try again in a minute, or ask an administrator to register the device: hsraft nodes register; the member's log shows the cause; see docs/tailnet/oidc.md";
    SIGN_IN_OVER 1302, "this sign-in is no longer valid", "it was already completed, the page was open for more than 15 minutes, or the login URL is more than 7 days old", "start a new login on the device: tailscale up";
    SIGN_IN_BROWSER 1303, "this sign-in was started in another browser", "the link was opened in another browser, cookies are blocked, or someone sent you their link", "do not use a link that someone else sent you; open the link that your own device shows";
    SIGN_IN_REFUSED 1304, "you are not allowed to join this network", "your account does not match oidc.allowed_groups, allowed_domains or allowed_users on the server", "contact your network administrator, who can find the reason in the member's log";
    SIGN_IN_NOT_PROVED 1305, "the identity provider did not confirm your identity", "it denied the request, or its response does not belong to this sign-in", "start a new login on the device: tailscale up; if the error recurs, show this page to your network administrator";
    SIGN_IN_SETUP 1306, "the members of this cluster use different identity providers", "oidc.issuer or oidc.client_id differs between their configuration files", "use the same oidc section on all members, and restart them";
    SIGN_IN_TOO_MANY 1307, "too many sign-ins are in progress", "concurrent sign-ins are limited per member and per client address", "wait a minute and open the link again";

    CLIENT_UNREADABLE 1401, "the client's request cannot be read", "the request is truncated or malformed, or was not sent by a Tailscale client", "try again, and update the client; if a current client gets this error, report it with the member's log";
    CLIENT_TOO_OLD 1402, "the client is too old for this server", "its protocol version is no longer supported", "update Tailscale on that device";
    NOT_SERVED 1403, "this server does not support the request", "the path is not part of the control protocol, or belongs to a feature of Tailscale's hosted service", "no action is needed, because clients work without it; in a browser, open https://SERVER/";

    CERT_DNS_SILENT 1404, "the DNS server did not accept the node's TXT record", "the DNS server is down, is unreachable from the leader, or refused the update, or the cluster has no leader", "check the leader's log and hsraft_cert_dns_failures_total, then retry on the client; see docs/tailnet/https-certificates.md";
    NODE_DUPLICATED 1405, "too many machines use the same node's keys", "a machine was cloned together with its tailscaled.state file", "on each clone, stop tailscaled, delete tailscaled.state, start tailscaled and log in again";
    LOCK_REFUSED 1406, "a request of tailnet lock was refused", "the message names the rule or the signature that failed", "see docs/tailnet/lock.md";

    NO_QUORUM 2001, "the cluster has no quorum", "too many members are down or cannot reach each other; nothing was changed", "find the unreachable members and start them: hsraft status; if they are permanently lost, see docs/incidents/disaster-recovery.md";
    UNKNOWN_RESULT 2002, "the request timed out with an unknown result", "the leader failed while processing it, so the change may or may not have been applied", "check whether the change was applied before you try again";
    UNFIT 2003, "the operation is not possible with the current membership", "it would leave too few voters, or the specified member is not eligible", "check the members and their roles: hsraft member list";
    STOPPED 2004, "this member is stopping or has failed", "it is draining, or its Raft engine has stopped", "use another member, and check this member's log";
    NO_SPACE 2020, "the leader's disk is full", "free space fell below cluster.disk_low_mib, and no other voter with free space could become leader; the disk reserve was released, and reads still work", "free or add the required space on the volume of cluster.data_dir; writes resume automatically within seconds";
    STATES_DIFFER 2021, "the members' states differ", "faulty memory, a faulty disk or a bug changed a member's state, and no majority of voters agrees, so the faulty member is unknown", "compare the states: hsraft cluster verify; start the missing voters, or stop the member with a history of faults; see docs/incidents/troubleshooting.md#state-hashes-differ";
    ENTRY_FAILED 2026, "a log entry cannot be applied", "the member ended twice while applying one entry, because of a bug or a lack of memory; it serves clients from the state before the entry", "see the entry and its author with hsraft status; to continue without it, run: hsraft cluster recover skip-entry INDEX";
    AUDIT_BROKEN 2022, "the audit log is inconsistent", "someone with write access to the disks or the exported file changed, deleted or inserted an entry", "compare the log with the last hash that you stored elsewhere, check who had access, and keep the exported file";
    SEALING_KEY_HELD_UP 2023, "the sealing key cannot be rotated now", "an active member cannot store the new key, or there is no recovery key, which is needed to decrypt earlier backups", "fix the problem in the message, then try again: hsraft key rotate --sealing-key";
    AUDIT_GAP 2025, "the export of the audit log is not continuous", "the cluster has discarded entries since the last export, or was restored to an earlier time", "the entries that exist were exported; take missing ones from the audit directory of the backup location, and export more often";
    CERTIFICATE_UNWANTED 2024, "no member uses a certificate stored in the cluster", "the members are configured to use certificate files or ACME", "replace tls_cert_path and tls_key_path with cluster.certificate_name in the configuration, and restart the members";
    FORBIDDEN 2101, "permission denied", "the API key's role does not allow the operation", "use a key with a role that allows it: hsraft apikeys create";
    UNAUTHORIZED 2102, "the API key was not accepted", "the key is mistyped, has expired, or was deleted", "create a new key on a member: hsraft apikeys create";
    TOO_OFTEN 2105, "too many failed attempts from one address", "failed attempts are rate-limited to prevent guessing of keys", "wait for the time given in the response";
    QUOTA 2120, "the user has reached a limit", "users without an administrator role can create only a limited number of pre-auth keys and changes", "expire keys that you do not need, wait a minute, or ask an administrator";
    REQUEST_KEY_REUSED 2121, "the Idempotency-Key was used for another request", "a key identifies one request with one body; nothing was changed", "send the request with a new Idempotency-Key";
    TOO_MANY_REQUEST_KEYS 2122, "too many changes have an Idempotency-Key", "the cluster remembers such a change for ten minutes, and at most 200,000 of them; nothing was changed", "wait a minute and send the request again";
    THROTTLED 2123, "the caller has exceeded a limit", "each member limits the open requests and the changes of one address, node or key; nothing was changed", "wait for the time given in the response; hsraft status names the source";
    TOO_LARGE 2103, "the request is too large", "the request exceeds the size limit", "split it into smaller requests";
    INTERNAL 2104, "internal error", "the cause is a bug or damaged data", "report the error with the last lines of the member's log";

    DRILL_REFUSED 2301, "the drill cannot start or continue", "the cluster is not healthy, a member does not allow drills (cluster.drills), another drill is running, or the drill's session ended", "the message shows the cause; to check every condition, run: hsraft cluster drill plan NAME";
    DRILL_UNKNOWN 2302, "there is no drill with that name", "the name is misspelled", "list the drills: hsraft cluster drill list";
    DRILL_RECORD_NONE 2303, "there is no record of that drill", "no drill has stored its record in this directory, or the ID is mistyped", "specify the directory with --records DIR, or run a drill: hsraft cluster drill run NAME";
    DRILL_RECORD_DAMAGED 2304, "the drill record cannot be read", "the file was modified, or was written by a much newer version", "read report.md in the same directory, or use the version that wrote the record";
    DRILL_LAB_ONLY 2305, "this drill runs only on lab clusters", "it destroys a member's data directory", "start a lab cluster: hsraft lab up --dir lab; then run: hsraft cluster drill run NAME --lab lab";
    DRILL_SETUP 2306, "the drill cannot reach each member directly", "cluster.client_url is missing or invalid on a member", "set it on the member shown in the message, and restart that member";
    DRILL_HALTED 2307, "the drill could not continue", "one of its steps failed", "check the timeline in the drill's report and the log of the affected member";
    DRILL_STOPPED 2308, "the drill was stopped", "someone pressed Ctrl-C or ran hsraft cluster drill stop", "no action is needed; all faults were removed first";
    WEBHOOK_DEAF 2401, "a webhook could not be delivered", "its URL is unreachable from this member, its certificate is not trusted, or the response is not 2xx or contains an error code", "fix the problem, then run: hsraft cluster webhooks test ID";

    START_OPTION 3002, "the member cannot start with this configuration", "two values conflict, or the data directory is empty", "the message shows the file, line and value; to check the file, run: hsraft configtest";
    START_NOTHING 3003, "there is no member to start", "the data directory is empty, and the member was not asked to create or join a cluster", "check that cluster.data_dir is correct; create a cluster: hsraft init; or join one: hsraft join …";
    CONFIG_MISSING 3005, "there is no configuration file", "no file exists in the default locations, or the specified path is wrong", "specify the file: hsraft serve --config FILE; deploy/config/config.yaml is a sample";
    CONFIG_UNREADABLE 3006, "the configuration file cannot be read", "permission was denied, or it is not a text file", "the message shows the file; make it readable by the user that hsraft runs as";
    CONFIG_WRONG 3007, "a configuration value is invalid", "the message shows the file, line and key", "correct the value, then check the file: hsraft configtest";
    START_REFUSED 3004, "the cluster refused this member", "the message shows the cause", "fix the problem, then join again";
    START_TOKEN 3010, "the join token was not accepted", "the token is unknown, has expired, was already used, or was created for another name", "create a new token on a member: hsraft member token create";
    START_WRONG_PIN 3011, "the server does not belong to the cluster in the token", "the address is wrong, or the connection was intercepted; no secret was sent", "check the address, and create the token on the cluster that you want to join";
    START_UNREACHABLE 3012, "no member could be reached", "the address is wrong, the port is closed, or the cluster has no quorum", "open the peer port (cluster.peer_listen_addr) between the members; on a member, run: hsraft status";
    START_SKEW 3013, "this version is too old for the cluster", "the upgrade was finalized, and this version does not support the new feature level", "install the newer version again; to see the members' versions, run on a member: hsraft cluster upgrade status";
    START_FOREIGN 3014, "the data directory belongs to another member or cluster", "the directory was copied, the wrong volume is mounted, or cluster.data_dir is wrong", "inspect the directory: hsraft member data status; use this member's own directory, or join again after running: hsraft member data set-aside";
    START_CLOCK 3015, "the clock is off by more than five seconds", "certificates and expiry times depend on an accurate clock", "synchronize the clock with NTP, and start again";
    START_PLACE 3016, "a port, directory or file cannot be used", "another process is using it, permission was denied, or the disk is full", "the message shows which one";
    START_REMOVED 3017, "this member was removed from the cluster", "a removed member cannot return with its old ID and certificate", "set its data aside: hsraft member data set-aside; then join with a new token";
    START_OUTDATED 3022, "the data directory has an outdated CA", "the directory was restored from an old copy, or this member was removed while it was down", "check the membership on another member: hsraft member list; then replace this member: hsraft join --replace";
    START_DISK 3018, "the data directory cannot be used", "permission was denied, the disk is full, or another process is using the directory", "the message shows the directory and the cause";
    START_TOKEN_MALFORMED 3019, "the join token cannot be read", "the token is incomplete; a token starts with hsr1. and contains no spaces", "copy the token again, or create a new one: hsraft member token create";
    START_RELAY 3031, "the relay cannot start", "its port, certificate or key cannot be used", "the message shows the cause; check derp.server in the configuration";
    START_CERTIFICATE 3032, "the server certificate cannot be used", "a file is missing or damaged, or the key does not match the certificate", "the message shows the file; check tls_cert_path and tls_key_path in the configuration";
    START_NO_NOISE_KEY 3033, "the cluster's Noise key is missing", "this member's state is incomplete", "start the member again; on another member, run: hsraft status";
    START_PROVIDER 3034, "the identity provider cannot be reached", "oidc.only_start_if_oidc_is_available requires it to be reachable at startup", "start the identity provider, or set oidc.only_start_if_oidc_is_available to false; registered nodes do not depend on the provider";
    START_NOT_FOR_FOUNDING 3021, "a cluster cannot be created in this directory", "a join from this directory never completed, or its member was removed, so this would create a second cluster", "join again with the same token or a new one: hsraft join; to create a new cluster anyway, first run: hsraft member data set-aside";
    START_LOCKED 3023, "the member is locked", "its sealing key is kept outside the data directory (cluster.sealing_key_path), and that file is missing or is not the cluster's key", "on that host, run: hsraft key unlock FILE; then start the member; see docs/cluster/key-rotation.md";
    START_ALREADY 3024, "this host already has a member", "a host is set up only once, and its member then starts automatically", "check the member: hsraft status; to add another host, run: hsraft member token create";
    START_SERVICE 3025, "the service did not start", "the message contains the last line of its log", "read the full log: journalctl -u hsraft; fix the problem, then run the same command again";
    START_ADDRESS 3026, "the address to advertise to other members is ambiguous", "the host has several addresses", "pass --advertise ADDRESS, or set cluster.peer_advertise_addr in the configuration";
    START_ADDRESS_UNREACHABLE 3027, "the joining host and the members cannot reach each other", "an advertised address is private or wrong, or a firewall blocks the peer port", "open the peer port (TCP 7443) in both directions, or pass the address shown in the message with --advertise ADDRESS";
    START_INTERRUPTED 3028, "a restore, a recovery or hsraft member data set-aside was interrupted", "the process exited while it was moving files in the data directory; no data was lost", "run the same command again";
    START_CATCHING_UP 3020, "the member was admitted, but is still catching up", "the state is large, or the network is slow", "start the member again; it resumes where it stopped";
    START_INTEGRITY 3040, "acknowledged data in the data directory was lost or modified", "the disk is damaged, a file was deleted, or the directory was restored from an old copy", "read quarantine.txt for details; set the data aside: hsraft member data set-aside; then replace the member: hsraft join --replace";
    START_FORKED 3041, "this member has continued from an old copy of its data", "a majority was started from disk snapshots, and another member or the backups have acknowledged writes that it lacks", "read the changes that are lost in quarantine.txt; then, on a member that has not stopped, run: hsraft cluster recover plan --survivor DIR; see docs/incidents/disaster-recovery.md";
    START_SUPERSEDED 3042, "this member's cluster was replaced", "a recovery or restore has created a new cluster for this tailnet", "read the changes that are lost in quarantine.txt; set the data aside: hsraft member data set-aside; then join the new cluster with a new token";
    START_FATAL 3070, "Raft or the disk failed", "a write or sync failed, and continuing could lose acknowledged data", "check the disk and start the member again; if the error recurs, report it";

    START_UNFIT 3116, "this host is not suitable for a member", "its disk takes more than a second to sync, so elections might never finish, or its processor lacks required instructions", "use a faster disk, or set cluster.timing_check to warn; measure again: hsraft member check perf";

    BACKUP_BEHIND 4040, "the newest backup is more than a minute old, or the last attempt failed", "the backup target is down, slow or full, or refuses writes; the cluster itself is not affected", "check the target and the cause: hsraft backup status; backups resume automatically when the target recovers";
    BACKUP_DAMAGED 4041, "a backup is damaged or cannot be decrypted", "its data was modified, a file is missing, or it was encrypted with another key", "use another backup target or an older full backup; to check one, run: hsraft backup verify TARGET";
    RECOVERY_KEY_OTHER 4042, "the recovery key does not decrypt this backup", "the key belongs to another cluster, or was not the current key when this backup was made", "use the key that was current at that time, or pass --sealing-key-file with a member's sealing.key file";
    BACKUP_NOT_KEPT 4043, "the backup target did not store what was written", "the data read back differs from the data written", "use another target, and check the disk or bucket";
    BACKUP_NONE 4050, "no backups were found", "no backup has been written yet, or the target is wrong", "check the cluster's backup target: hsraft backup status; see docs/cluster/backups.md";
    BACKUP_UNFIT 4051, "the backup cannot be used for this restore", "there is no full backup before the requested time, or a newer version wrote the backup", "check which period the backups cover: hsraft backup list TARGET; omit --at, or use a newer version";
    RECOVERY_KEY_FILE 4052, "the file does not contain a valid key", "it is the wrong file, or the key is mistyped", "use a recovery key, which starts with hsrk1-, or the sealing.key file from a member's data directory";
    BACKUP_PLACE 4053, "the backup target is invalid", "the bucket's address or credentials are missing or wrong", "use an address such as s3://backups/hsraft, and set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment";
    RECOVER_NOT_NEEDED 4060, "a forced recovery is not needed", "together with this member, a majority of the voters is reachable", "start this member as usual: hsraft serve";
    RECOVER_FOLDERS 4061, "the cluster cannot be recovered from these data directories", "they are empty, damaged or quarantined, or belong to different clusters", "specify directories of members of the same cluster, or restore a backup: hsraft backup restore";
    RECOVER_UNCONFIRMED 4062, "the data loss was not acknowledged", "the new cluster would lack any changes that only the missing members had", "print the complete command: hsraft cluster recover plan --survivor DIR";
    RESTORE_CLUSTER_RUNS 4063, "the cluster of this backup is still running", "a restore replaces that cluster, whose members then stop", "to test the backup, pass --rehearsal; to replace the cluster, stop its members first, or pass --offline-peers-confirmed";

    NOT_DONE 9001, "the command failed", "the message shows the cause", "see the message";
    USAGE 9002, "the command line is invalid", "a command, flag or value is unknown, or two flags conflict", "see the usage and examples: hsraft help COMMAND";
    FILE_UNREADABLE 9003, "a file cannot be read", "permission was denied, it is not a text file, or the disk failed", "the message shows the file; run the command as a user who can read it";
    FILE_MISSING 9004, "the file does not exist", "the path is misspelled, or the file was never created", "the message shows the path";
    FILE_UNWRITABLE 9005, "a file cannot be written", "permission was denied, the disk is full, or the directory does not exist", "the message shows the file; choose another path, or free some space";
    OUTPUT_BROKEN 9006, "the output could not be written", "the process that reads the output has exited, or the disk is full", "run the command again and send the output elsewhere";
    CONFIG_NOT_YAML 9007, "the configuration is not valid YAML", "a line has a syntax error", "the message shows the line; to check the file, run: hsraft configtest";
    ANSWER_UNREADABLE 9010, "the response cannot be read", "the server is not hsraft, or runs a much newer version", "check --address and --socket; compare the versions on both sides: hsraft version";
    CALL_TIMEOUT 9011, "the member did not respond in time", "it is overloaded or unreachable", "check its log, increase --timeout, or use another member";
    CALL_UNREACHABLE 9012, "no member responds at that address", "hsraft is not running there, or the address is wrong", "start the member: hsraft serve; or select another one with --socket FILE or --address URL";
    CALL_UNTRUSTED 9013, "the server's certificate is not trusted", "this host does not trust its issuer, or it was issued for another name", "specify the CA with --ca-file FILE, or use http:// on a trusted network";
    TRUST_MISSING 9014, "no trusted CA certificates were found", "this host has no CA bundle", "install the ca-certificates package, or specify a file with --ca-file";
    NO_LONGER_MEMBER 9015, "the member that responded was removed from the cluster", "its process is still running", "select another member with --address URL";
    WHICH 9016, "a name or ID is missing", "the command requires one", "the message shows the flag to use";
    AMBIGUOUS 9017, "several objects match", "the name or address is not unique", "use the ID instead; to find it, run: hsraft users list; for a node, run: hsraft nodes list";
    NO_RANDOMNESS 9018, "the operating system returned no random bytes", "its random number generator failed", "check the host; secure keys cannot be generated without random numbers";
    SERVER_WORD 9019, "this command is available only in the server binary", "serve, join and configtest require the server", "run the command with the hsraft binary";
    FLAG_MISSING 9020, "a flag is missing", "the command requires it", "the message shows the flag";
    CODE_UNKNOWN 9021, "there is no such error code", "error codes have the form HSR-2001", "list all codes: hsraft explain";
    ADDRESS_WRONG 9022, "the address is invalid", "it is neither a URL nor a host with a port", "use an address such as https://hs.example.com";
    API_KEY_MISSING 9023, "no API key was provided", "connecting to a member on another host requires an API key", "create a key on a member: hsraft apikeys create; then set it in HSRAFT_CLI_API_KEY";
    SPAN_WRONG 9024, "the duration is invalid", "a duration is a number followed by a unit", "use a value such as 90s, 15m or 24h";
    UPGRADE_OTHER_PROGRAM 9025, "this binary cannot check another version", "a binary knows only its own data formats", "run the check with the other binary: ./hsraft-new cluster upgrade check";
    NOT_A_CHECK_ID 9026, "the connection ID is invalid", "a connection ID contains only letters and digits", "list the connections: hsraft auth ssh list";
    FORMAT_UNFIT 9027, "this command does not support that output format", "md and html are available only for reports", "use another format, or export a report: hsraft cluster drill report -o html";
    SCRUB_NONE 9028, "the integrity check returned no result", "the member stopped or restarted during the check", "try again: hsraft cluster verify --deep";
    REQUEST_UNWRITABLE 9030, "the request cannot be encoded", "a value is not allowed in a request", "the message shows the value";
    TLS_SETUP 9031, "TLS cannot be set up", "the TLS library rejected the settings", "report the error with the full message";
    SILENT_REFUSAL 9032, "the server refused the request without giving a reason", "the response probably came from a proxy, not from hsraft", "check the logs of the proxy and the member";

    RESTART_NOT_YET 9041, "it is not this member's turn to restart yet", "members restart one at a time, and only while all other members are available", "the message shows which member is not ready; when it is, run again: hsraft member restart";
    RESTART_NO_SERVICE 9042, "hsraft does not know how to restart this member", "no systemd service named hsraft is running on this host", "specify the command: hsraft member restart --command 'docker restart hsraft'";
    RESTART_FAILED 9043, "the member did not come back after the restart", "its service did not start, or it has not caught up with the other members", "check its log: journalctl -u hsraft; other members do not restart until it is back";

    LAB_ABSENT 9101, "there is no lab cluster", "no lab cluster was started in this directory", "start one: hsraft lab up";
    LAB_MEMBER 9102, "the lab cluster has no member with this name", "the name is misspelled, or the lab cluster has fewer members", "list the members: hsraft lab status";
    LAB_SIZE 9103, "the lab cluster size is invalid", "a lab cluster has one to seven members", "choose a valid size: hsraft lab up --members 3";
    LAB_PORTS 9104, "the ports cannot be used", "each member uses ten ports, starting at --base-port", "choose another range, for example --base-port 18080";
    LAB_PATH 9105, "the directory path is too long", "the operating system limits the length of a Unix socket path", "choose a shorter --dir";
    LAB_START 9106, "a member of the lab cluster did not start", "the last lines of its log show the cause", "fix the problem, then run: hsraft lab up";
    LAB_SIGNAL 9107, "a process of the lab cluster cannot be signaled", "it belongs to another user, or is stuck", "inspect the process with ps";
    LAB_RUNNING 9108, "the member is already running", "a member cannot be started twice", "stop it first: hsraft lab kill MEMBER";
    LAB_STOPPED 9109, "the member is not running", "it was stopped or killed", "start it: hsraft lab start MEMBER";
    LAB_NOT_JOINED 9110, "the member has not joined yet", "its join was interrupted", "resume the join: hsraft lab up";
    LAB_MEMORY 9111, "the lab cluster's state file is damaged", "it was modified outside hsraft", "take the lab cluster down: hsraft lab down; then start it again: hsraft lab up";
    LAB_SLOW 9112, "the lab cluster did not start in time", "the host is slow or busy", "resume the startup: hsraft lab up";

    IMPORT_SOURCE 9201, "the database cannot be imported", "it is not a SQLite file, or is not a Headscale database", "the message shows what was found";
    IMPORT_OUTSIDE 9202, "a node has an address outside the cluster's prefixes", "nodes keep their addresses when a tailnet is imported", "first configure the cluster with the prefixes from Headscale's configuration";
    NOISE_KEY_FILE 9203, "the file is not a Headscale private key", "the file has other contents", "specify Headscale's noise_private.key, the file set in noise.private_key_path";
    NOISE_KEY_OTHER 9204, "the cluster has a different Noise key", "clients trust only the key that they already know, so none could reconnect", "create the cluster with that key, or pass --force and log in again on every client";
    EXPORT_FAILED 9205, "the database cannot be written", "the file already exists, permission was denied, or the disk is full", "the message shows the cause";
    IMPORT_OTHERS 9206, "the cluster already uses IDs that the import needs", "imported users, nodes and pre-auth keys keep their IDs", "delete the objects shown in the message, or import into a new cluster";
    MOVE_FAILED 9207, "the migration from Headscale failed", "a step failed, and all changes were undone", "the message shows the step; fix the problem, then run the same command again";
    MOVE_UNPREPARED 9208, "hsraft is not installed as a service on this host", "its systemd unit or its user is missing", "install the hsraft package, then run the same command again";
    IMPORT_WIDENS 9209, "the import would widen access", "the policy allows access in hsraft that it did not allow in that Headscale release", "list the affected rules and nodes with --dry-run; fix the cause, or continue with --accept-wider-access";
    IMPORT_UNKNOWN 9210, "Headscale's data or configuration has parts that cannot be migrated", "they belong to a newer or modified Headscale, or to a feature that hsraft lacks", "use a newer hsraft, or leave them out with --skip-unknown";

    POLICY_NONE 9301, "no policy has been set", "without a policy, every node can reach every other node", "set a policy: hsraft policy set --file FILE";
    POLICY_CONVERT 9302, "the policy cannot be converted automatically", "part of it is invalid, or cannot be converted without changing its meaning", "the message shows the part; change it manually";
    SCENARIO_WRONG 9303, "the scenario is invalid", "the JSON does not have the expected fields", "see the expected format: hsraft policy preview --help";
    POLICY_BYPASS 9304, "the policy cannot be written to the database directly", "all members must apply the same changes", "omit the flag; you can set the policy through any member";
}

impl Refusal {
    /// The entry for this refusal.
    pub fn code(&self) -> &'static ErrorCode {
        match self {
            Refusal::NotFound { .. } => &NOT_FOUND,
            Refusal::Taken { .. } | Refusal::NameInUse { .. } => &TAKEN,
            Refusal::Rejected { .. } | Refusal::Invalid { .. } | Refusal::NameIsAlias { .. } => &INVALID,
            Refusal::Denied(denial) => denial.code(),
            Refusal::IdempotencyKeyReused => &REQUEST_KEY_REUSED,
            Refusal::TooManyIdempotencyKeys => &TOO_MANY_REQUEST_KEYS,
            Refusal::UserHasNodes { .. } => &USER_HAS_NODES,
            Refusal::UserSuspended { .. } => &USER_SUSPENDED,
            Refusal::KeyUnknown => &KEY_UNKNOWN,
            Refusal::KeyExpired => &KEY_EXPIRED,
            Refusal::KeyUsed => &KEY_USED,
            Refusal::WrongMachine => &WRONG_MACHINE,
            Refusal::TagsNotPermitted { .. } => &TAGS_NOT_PERMITTED,
            Refusal::AddressesExhausted { .. } => &ADDRESSES_EXHAUSTED,
            Refusal::AddressTaken { .. } | Refusal::AddressOfService { .. } => &ADDRESS_TAKEN,
            Refusal::AddressRejected { .. } | Refusal::AddressUnfit { .. } => &ADDRESS_UNFIT,
            Refusal::NameNotOwn { .. } => &NAME_NOT_OWN,
            Refusal::TooManyRecords { .. } => &TOO_MANY_RECORDS,
            Refusal::TokenUnknown => &TOKEN_UNKNOWN,
            Refusal::TokenExpired => &TOKEN_EXPIRED,
            Refusal::TokenUsed => &TOKEN_USED,
            Refusal::TokenOutdated => &TOKEN_OUTDATED,
            Refusal::RotationUnderWay { .. } => &ROTATION_UNDER_WAY,
            Refusal::SecretsChanged => &SECRETS_CHANGED,
            Refusal::Changed { .. } => &CHANGED,
            Refusal::Lock(_) => &LOCK_REFUSED,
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

const PAGE_HEAD: &str = "\
# Error codes

Every hsraft error ends with a code such as `HSR-2001`. The wording of a message can change between releases, but its
code never does, so scripts should match the code. This page lists each code with its cause and the action to take.

To show the same information in a terminal, run:

```sh
hsraft explain HSR-2001
```

For the exit status of a command, see [Exit codes](exit-codes.md). To diagnose a problem from its symptoms, see
[Troubleshooting](../incidents/troubleshooting.md).
";

/// The sections of the page, each with the lowest number that it can contain.
const SECTIONS: &[(u16, &str)] = &[
    (1000, "Tailnet requests"),
    (1100, "Join tokens and cluster secrets"),
    (1200, "Upgrades"),
    (1300, "Sign-in"),
    (1400, "Client requests"),
    (2000, "Cluster state"),
    (2100, "API access"),
    (2300, "Drills"),
    (2400, "Webhooks"),
    (3000, "Member startup"),
    (4000, "Backup and recovery"),
    (9000, "Command line"),
    (9100, "Lab clusters"),
    (9200, "Migration from Headscale"),
    (9300, "Policy commands"),
];

/// The table in Markdown: `docs/reference/error-codes.md`.
pub fn codes_markdown() -> String {
    let mut codes = ALL.to_vec();
    codes.sort_by_key(|code| code.number);
    let section = |code: &ErrorCode| SECTIONS.iter().rfind(|(first, _)| *first <= code.number).map(|(_, title)| *title);
    let mut page = PAGE_HEAD.to_owned();
    for group in codes.chunk_by(|one, other| section(one) == section(other)) {
        let title = section(group[0]).unwrap_or("Other");
        page += &format!("\n## {title}\n\n| Code | Error | Cause | Action |\n|---|---|---|---|\n");
        for code in group {
            page += &format!(
                "| {code} | {} | {} | {} |\n",
                cell(code.what),
                cell(code.why),
                cell(&code.with_procedure(code.next))
            );
        }
    }
    page
}

/// A text of the table as a sentence, with commands as code and pages of the manual as links.
fn cell(text: &str) -> String {
    let clause = |clause: &str| {
        let is_command =
            |text: &str| ["hsraft", "./hsraft", "tailscale ", "journalctl "].iter().any(|name| text.starts_with(name));
        match (clause.split_once(": "), clause.split_once("docs/")) {
            (Some((before, command)), _) if is_command(command) => format!("{before}: `{command}`"),
            (_, Some((before, path))) if path.contains(".md") => format!("{before}[{path}](../{path})"),
            _ => clause.to_owned(),
        }
    };
    let mut cell = text.split("; ").map(clause).collect::<Vec<_>>().join("; ").replace('|', "\\|");
    // Names of keys and programs keep their case.
    let first = cell.split([' ', ',']).next().unwrap_or_default();
    let is_name = ["hsraft", "md", "serve"].contains(&first) || first.contains(|c: char| c == '.' || c.is_uppercase());
    if !is_name && let Some(letter) = cell.get_mut(..1) {
        letter.make_ascii_uppercase();
    }
    cell + "."
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_formats_commands_and_links_pages() {
        assert_eq!(
            cell("check it: hsraft status; see docs/cluster/backups.md"),
            "Check it: `hsraft status`; see [cluster/backups.md](../cluster/backups.md)."
        );
        assert_eq!(cell("oidc.issuer differs"), "oidc.issuer differs.");
        assert_eq!(cell("/api/v1/docs lists them"), "/api/v1/docs lists them.");
    }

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
