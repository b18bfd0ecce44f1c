//! Services: names with their own addresses, which approved nodes serve.
//!
//! | module | holds |
//! |---|---|
//! | [`v1`] | what the command line and the console show, and rebalancing |
//! | [`v2`] | Tailscale's operations, through which all definitions and approvals are written |
//! | [`hosts`] | the hosts of a service: what each needs next, and how many nodes it serves |

mod hosts;
#[cfg(test)]
mod tests;
mod v1;
mod v2;

pub(crate) use hosts::with_changed_hosts;

use std::sync::Arc;

use state_machine::{Service, State, access::Scope::Services};

use crate::{
    permission::{read, write},
    route::{Route, routes},
    status::ApiError,
};

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/service" => v1::list, read(Services), "ListServices", "List services with their hosts, and services that are offered but not defined";
    GET "/api/v1/service/{name}" => v1::one, read(Services), "GetService", "Show a service and its hosts";
    POST "/api/v1/service/{name}/rebalance" => v1::rebalance, write(Services), "RebalanceService", "Spread the connected nodes over all serving hosts; moved nodes lose their open connections";
    // Tailscale's API reference has `services`, and its Go library `vip-services`.
    GET "/api/v2/tailnet/{tailnet}/services" => v2::list, read(Services), "V2ListServiceDefinitions", "List the definitions of all services";
    GET "/api/v2/tailnet/{tailnet}/services/{name}" => v2::one, read(Services), "V2GetService", "Show the definition of a service";
    PUT "/api/v2/tailnet/{tailnet}/services/{name}" => v2::put, write(Services), "V2SetService", "Create a service, or replace its definition";
    DELETE "/api/v2/tailnet/{tailnet}/services/{name}" => v2::delete, write(Services), "V2DeleteService", "Delete a service";
    GET "/api/v2/tailnet/{tailnet}/services/{name}/devices" => v2::hosts, read(Services), "V2ListServiceHosts", "List the devices that offer a service or are approved for it";
    GET "/api/v2/tailnet/{tailnet}/services/{name}/device/{deviceId}/approved" => v2::approval, read(Services), "V2GetServiceApproval", "Show whether a device may host a service";
    POST "/api/v2/tailnet/{tailnet}/services/{name}/device/{deviceId}/approved" => v2::approve, write(Services), "V2SetServiceApproval", "Approve a device as a host of a service, or withdraw its manual approval";
    GET "/api/v2/tailnet/{tailnet}/vip-services" => v2::list, read(Services), "V2ListServices", "List the definitions of all services, at the path that Tailscale's Go library uses";
    GET "/api/v2/tailnet/{tailnet}/vip-services/{name}" => v2::one, read(Services), "V2GetVipService", "Show the definition of a service, at the path that Tailscale's Go library uses";
    PUT "/api/v2/tailnet/{tailnet}/vip-services/{name}" => v2::put, write(Services), "V2SetVipService", "Create or replace a service, at the path that Tailscale's Go library uses";
    DELETE "/api/v2/tailnet/{tailnet}/vip-services/{name}" => v2::delete, write(Services), "V2DeleteVipService", "Delete a service, at the path that Tailscale's Go library uses";
};

/// Every name that is not defined gets 404, even an invalid one: any other status stops the Kubernetes operator.
fn find<'a>(state: &'a State, name: &str) -> Result<&'a Arc<Service>, ApiError> {
    state.service(name).ok_or_else(|| {
        let next = match name.starts_with(Service::PREFIX) {
            true => "see: hsraft services list",
            false => "the name of a service starts with svc:",
        };
        ApiError::not_found(format!("service not found: {name:?}; {next}"))
    })
}

fn addresses(service: &Service) -> Vec<String> {
    service.addresses().map(|address| address.to_string()).collect()
}
