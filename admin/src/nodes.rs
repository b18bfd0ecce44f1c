//! Nodes, which Tailscale's API calls devices, and their routes.
//!
//! | module | holds |
//! |---|---|
//! | [`v1`], [`pages`] | Headscale's operations; its list, streamed |
//! | [`v2`] | Tailscale's operations |
//! | [`search`], [`details`], [`mod@routes`] | what the console shows: a filtered page, one node, routes by prefix |
//! | [`filter`] | which nodes a search finds |
//! | [`change`] | one change to many nodes, and its undo |
//! | [`addresses`] | addresses and approval |
//! | [`deleted`] | deleted nodes that can be brought back |
//! | [`updates`] | the update of a client |
//! | [`attributes`] | posture attributes |

mod addresses;
mod attributes;
mod change;
mod deleted;
mod details;
mod filter;
pub(crate) mod pages;
mod routes;
mod search;
mod updates;
pub(crate) mod v1;
mod v2;

pub(crate) use addresses::parse_addresses;
pub(crate) use v1::{find, parse_routes, reply, view};

use state_machine::access::Scope::{DeviceAttributes, Devices, Routes};

use crate::{
    permission::{read, write},
    route::{Route, routes},
};

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/node" => v1::list, read(Devices).own(), "ListNodes", "List nodes, optionally in pages";
    GET "/api/v1/node/{nodeId}" => v1::one, read(Devices).own(), "GetNode", "Show a node, by id or name";
    DELETE "/api/v1/node/{nodeId}" => v1::delete, write(Devices).own(), "DeleteNode", "Delete a node";
    POST "/api/v1/node/{nodeId}/tags" => v1::set_tags, write(Devices).delegated(), "SetTags", "Set the tags of a node";
    POST "/api/v1/node/{nodeId}/approve_routes" => v1::approve_routes, write(Routes), "SetApprovedRoutes", "Set the approved routes of a node";
    POST "/api/v1/node/{nodeId}/expire" => v1::expire, write(Devices).own(), "ExpireNode", "Expire the key of a node now or at a given time, or disable its expiry";
    POST "/api/v1/node/{nodeId}/rename/{newName}" => v1::rename, write(Devices).own(), "RenameNode", "Rename a node";
    POST "/api/v1/node/{nodeId}/note" => v1::set_note, write(Devices).delegated(), "SetNodeNote", "Set the note of a node; an empty note removes it";
    POST "/api/v1/node/{nodeId}/user" => v1::move_to_user, write(Devices).delegated(), "MoveNode", "Move a node to another user";
    GET "/api/v1/node/{nodeId}/posture" => attributes::posture, read(DeviceAttributes), "GetNodePosture", "Show the posture attributes of a node, and the postures that it meets";
    POST "/api/v1/node/backfillips" => v1::backfill, write(Devices), "BackfillNodeIPs", "Assign addresses to nodes that lack one";
    GET "/api/v1/cluster/routes" => routes::list, read(Routes), "ListRoutes", "List routes by prefix, with the nodes that advertise and serve them";
    GET "/api/v1/cluster/nodes" => search::list, read(Devices).own(), "FindNodes", "Search nodes, with filters, sorting, pages and counts";
    GET "/api/v1/cluster/nodes/{node}" => details::one, read(Devices).own(), "ShowNode", "Show the details of a node";
    POST "/api/v1/cluster/nodes/change" => change::change, write(Devices).or(Routes).own(), "ChangeNodes", "Apply one change to many nodes, or undo an earlier change";
    GET "/api/v1/cluster/nodes/waiting" => addresses::waiting, read(Devices).delegated(), "ListWaitingNodes", "List nodes that are awaiting approval";
    POST "/api/v1/cluster/nodes/{node}/addresses" => addresses::set_addresses, write(Devices), "SetNodeAddresses", "Set the addresses of a node";
    POST "/api/v1/cluster/nodes/{node}/approval" => addresses::approve, write(Devices).delegated(), "SetNodeApproval", "Approve a node, or withdraw its approval";
    GET "/api/v1/cluster/deleted-nodes" => deleted::list, read(Devices).delegated(), "ListDeletedNodes", "List the deleted nodes that can still be brought back";
    POST "/api/v1/cluster/nodes/{node}/undelete" => deleted::undelete, write(Devices).delegated(), "UndeleteNode", "Bring back a deleted node, with its addresses, name and approvals";
    POST "/api/v1/cluster/nodes/{node}/purge" => deleted::purge, write(Devices).delegated(), "PurgeNode", "Delete a node for good, whether or not it is already deleted";
    POST "/api/v1/cluster/diagnose" => crate::diagnosis::diagnose, write(Devices).delegated(), "DiagnoseConnection", "Check a connection with its clients, and name the first cause of a failure";
    GET "/api/v2/tailnet/{tailnet}/devices" => v2::list, read(Devices).delegated(), "V2ListDevices", "List devices, optionally filtered by any field";
    GET "/api/v2/device/{deviceId}" => v2::one, read(Devices).delegated(), "V2GetDevice", "Show a device";
    DELETE "/api/v2/device/{deviceId}" => v2::delete, write(Devices).delegated(), "V2DeleteDevice", "Delete a device";
    POST "/api/v2/device/{deviceId}/authorized" => v2::authorize, write(Devices).delegated(), "V2AuthorizeDevice", "Approve a device";
    POST "/api/v2/device/{deviceId}/ip" => v2::set_address, write(Devices), "V2SetDeviceAddress", "Set the address of a device";
    POST "/api/v2/device/{deviceId}/name" => v2::rename, write(Devices).delegated(), "V2RenameDevice", "Rename a device";
    POST "/api/v2/device/{deviceId}/tags" => v2::set_tags, write(Devices).delegated(), "V2TagDevice", "Set the tags of a device";
    POST "/api/v2/device/{deviceId}/key" => v2::set_key, write(Devices).delegated(), "V2SetDeviceKey", "Set whether the key of a device expires";
    POST "/api/v2/device/{deviceId}/expire" => v2::expire, write(Devices).delegated(), "V2ExpireDevice", "Expire the key of a device now";
    POST "/api/v2/device/{deviceId}/update-client" => updates::start, write(Devices).delegated(), "V2UpdateDeviceClient", "Ask the client of a device to update itself";
    GET "/api/v2/device/{deviceId}/update-status" => updates::status, read(Devices).delegated(), "V2GetDeviceUpdateStatus", "Show the last request to update the client of a device";
    GET "/api/v2/device/{deviceId}/routes" => v2::routes, read(Routes).delegated(), "V2GetDeviceRoutes", "List the advertised and enabled routes of a device";
    POST "/api/v2/device/{deviceId}/routes" => v2::set_routes, write(Routes), "V2SetDeviceRoutes", "Set the enabled routes of a device";
    GET "/api/v2/device/{deviceId}/attributes" => attributes::list, read(DeviceAttributes).or(Devices).delegated(), "V2GetDeviceAttributes", "List the posture attributes of a device";
    POST "/api/v2/device/{deviceId}/attributes/{name}" => attributes::set, write(DeviceAttributes), "V2SetDeviceAttribute", "Set a custom posture attribute of a device, optionally with an expiry";
    DELETE "/api/v2/device/{deviceId}/attributes/{name}" => attributes::delete, write(DeviceAttributes), "V2DeleteDeviceAttribute", "Delete a custom posture attribute of a device";
};
