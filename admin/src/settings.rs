//! Settings that all members share: DNS, and those of the tailnet.

mod change;
mod dns;
pub mod effects;
mod records;
mod tailnet;
mod v1;
pub mod values;

pub use crate::options::{ApiOptions, ConfigFiles, MemberOptions};

use state_machine::access::Scope::{Cluster, Dns, Settings};

use crate::{
    permission::{read, write},
    route::{Route, routes},
};

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/cluster/settings" => v1::list, read(Cluster), "ListSettings", "List the cluster-wide settings and their origins";
    POST "/api/v1/cluster/settings" => change::set, write(Cluster), "SetSettings", "Change cluster-wide settings";
    GET "/api/v1/cluster/settings/history" => v1::history, read(Cluster), "ListSettingsHistory", "List the latest changes of the settings";
    POST "/api/v1/cluster/settings/rollback" => change::roll_back, write(Cluster), "RollBackSettings", "Restore an earlier version of the settings";
    POST "/api/v1/cluster/settings/test-sign-in" => change::test_sign_in, write(Cluster), "TestSignIn", "Try a sign-in at the identity provider with settings that are not stored yet";
    POST "/api/v1/cluster/settings/reload" => v1::reload, write(Cluster), "ReloadSettings", "Apply the edits in the configuration files of this member";
    GET "/api/v2/tailnet/{tailnet}/dns/nameservers" => dns::nameservers, read(Dns), "V2GetNameservers", "List the name servers";
    POST "/api/v2/tailnet/{tailnet}/dns/nameservers" => dns::set_nameservers, write(Dns), "V2SetNameservers", "Set the name servers";
    GET "/api/v2/tailnet/{tailnet}/dns/searchpaths" => dns::search_paths, read(Dns), "V2GetSearchPaths", "List the search domains";
    POST "/api/v2/tailnet/{tailnet}/dns/searchpaths" => dns::set_search_paths, write(Dns), "V2SetSearchPaths", "Set the search domains";
    GET "/api/v2/tailnet/{tailnet}/dns/split-dns" => dns::split, read(Dns), "V2GetSplitDns", "List the split DNS domains and their name servers";
    PUT "/api/v2/tailnet/{tailnet}/dns/split-dns" => dns::set_split, write(Dns), "V2SetSplitDns", "Replace all split DNS domains";
    PATCH "/api/v2/tailnet/{tailnet}/dns/split-dns" => dns::change_split, write(Dns), "V2ChangeSplitDns", "Update split DNS domains; null removes a domain";
    GET "/api/v2/tailnet/{tailnet}/dns/preferences" => dns::preferences, read(Dns), "V2GetDnsPreferences", "Show whether MagicDNS is enabled";
    POST "/api/v2/tailnet/{tailnet}/dns/preferences" => dns::set_preferences, write(Dns), "V2SetDnsPreferences", "Enable or disable MagicDNS";
    GET "/api/v2/tailnet/{tailnet}/dns/configuration" => dns::configuration, read(Dns), "V2GetDns", "Show the whole DNS configuration";
    POST "/api/v2/tailnet/{tailnet}/dns/configuration" => dns::set_configuration, write(Dns), "V2SetDns", "Replace the whole DNS configuration";
    GET "/api/v1/cluster/dns/records" => records::list, read(Dns), "ListDnsRecords", "List the extra DNS records";
    PATCH "/api/v1/cluster/dns/records" => records::edit, write(Dns), "ChangeDnsRecords", "Add and remove extra DNS records or aliases";
    GET "/api/v2/tailnet/{tailnet}/settings" => tailnet::show, read(Settings), "V2GetSettings", "Show the settings of the tailnet";
    PATCH "/api/v2/tailnet/{tailnet}/settings" => tailnet::change, write(Settings), "V2ChangeSettings", "Update the tailnet settings that hsraft supports";
};
