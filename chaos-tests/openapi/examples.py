"""One successful call of every operation. Generated requests seldom name an object that exists."""

import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

from client import Client

# These succeed only with a pending SSH connection, a member that serves TLS, an enabled tailnet lock, or a
# connected client.
NEEDS_CLIENT = {
    "AuthApprove",
    "ApproveSshCheck",
    "RejectSshCheck",
    "GiveCertificate",
    "ResetLock",
    "V2UpdateDeviceClient",
}

POLICY = {
    "groups": {"group:ops": ["ann@"]},
    "hosts": {"office": "10.0.0.0/24"},
    "tagOwners": {"tag:web": ["group:ops"], "tag:db": []},
    "acls": [{"action": "accept", "proto": "tcp", "src": ["ann@"], "dst": ["tag:web:443", "office:*"]}],
    "grants": [{"src": ["tag:web"], "dst": ["ann@"], "ip": ["22"], "app": {"example.com/cap/a": [{"b": 1}]}}],
    "ssh": [{"action": "check", "src": ["ann@"], "dst": ["tag:web"], "users": ["root"], "checkPeriod": "1h"}],
    "postures": {"posture:oncall": ["custom:oncall == true"], "posture:linux": ["node:os == 'linux'"]},
    "nodeAttrs": [{"target": ["*"], "attr": ["drive:share"]}],
    "autoApprovers": {"routes": {"10.1.0.0/16": ["tag:web"]}, "exitNode": ["tag:web"]},
    "tests": [{"src": "ann@", "accept": ["tag:web:443"]}],
    "sshTests": [{"src": "ann@", "dst": ["tag:web"], "check": ["root"]}],
}
FUTURE = "2099-01-01T00:00:00Z"


def call_every_operation(api: Client) -> None:
    tailnet = (users, policy, nodes, devices, services, questions, keys, invitations, settings)
    for part in (*tailnet, reports, webhooks, sign_in, drills, cluster):
        part(api)


def users(api: Client) -> None:
    api.call("CreateUser", body={"name": "ann", "email": "ann@example.com"})
    api.call("CreateUser", body={"name": "ann"}, status=409)
    for name in ("bob", "temporary"):
        api.call("CreateUser", body={"name": name})
    api.call("RenameUser", "temporary", "leaving")
    api.call("DeleteUser", "leaving")
    api.call("V2SetUserRole", "bob", body={"role": "auditor"})
    api.call("SetUserRole", "bob", body={"role": "delegated-admin", "users": ["ann"], "tags": ["tag:web"]})
    api.call("SetUserRanges", "bob", body={"ranges": ["100.64.8.0/24"]})
    api.call("SuspendUser", "bob", body={"expireKeys": True})
    api.call("RestoreUser", "bob")
    for operation in ("V2SuspendUser", "V2RestoreUser", "V2GetUser", "GetUser"):
        api.call(operation, "bob")
    api.call("V2GetUser", "nobody", status=404)
    api.call("CreateUser", body={"name": "twin"})
    api.call("LinkUser", "twin", body={"issuer": "https://old.example.com", "subject": "1"})
    api.call("ChangeIssuer", body={"from": "https://old.example.com", "to": "https://idp.example.com"})
    api.call("OffboardUsers", body={"users": ["twin"]})
    api.call("MergeUser", "twin", body={"into": "bob"})
    api.call("ListUsers")
    api.call("ListUserRanges")
    api.call("V2ListUsers", "-")


def policy(api: Client) -> None:
    text = {"policy": json.dumps(POLICY)}
    api.call("V2SetPolicy", "-", body=POLICY)
    api.call("SetPolicy", body={"policy": "{}"})
    api.call("RollBackPolicy")
    api.call("CheckPolicy", body=text)
    api.call("CheckPolicyHere", body=text)
    api.call("GetPolicy")
    api.call("PolicyHistory", text=True)
    api.call("V2GetPolicy", "-")
    api.call("V2ValidatePolicy", "-", body=POLICY)
    assert api.call("V2ValidatePolicy", "-", body={"acls": [{}]})["message"]


def begin_login(api: Client, name: str) -> str:
    key = f"hskey-authreq-{name:x<24}"
    api.call("DebugCreateNode", body={"user": "ann", "key": key, "name": name, "routes": ["10.0.0.0/24"]})
    return key


def nodes(api: Client) -> None:
    api.call("RegisterNode", user="ann", key=begin_login(api, "laptop"))
    for name in ("web", "old", "older", "device"):
        api.call("AuthRegister", body={"user": "ann", "authId": begin_login(api, name)})
    api.call("AuthReject", body={"authId": begin_login(api, "stranger")})
    begin_login(api, "pending")
    api.call("ListLogins")
    api.call("SetTags", "web", body={"tags": ["tag:web"]})
    api.call("SetApprovedRoutes", "web", body={"routes": ["10.0.0.0/24"]})
    api.call("ExpireNode", "laptop", body={"expiry": FUTURE})
    api.call("SetNodeNote", "laptop", body={"note": "a note"})
    api.call("SetNodeAddresses", "laptop", body={"addresses": ["100.64.9.9"]})
    api.call("RenameNode", "old", "moved")
    api.call("MoveNode", "moved", body={"user": "bob"})
    api.call("SetNodeApproval", "moved", body={"approved": False})
    api.call("DeleteNode", "older")
    api.call("ListDeletedNodes")
    api.call("UndeleteNode", "older")
    api.call("PurgeNode", "older")
    api.call("BackfillNodeIPs", confirmed=True)
    changed = api.call("ChangeNodes", body={"nodes": ["laptop", "missing"], "change": {"expiry": "never"}})
    api.call("ChangeNodes", body={"restore": changed["before"]})
    assert api.call("ListNodes", limit=2)["next"]
    api.call("FindNodes", facets=True, sort="owner")
    for operation in ("GetNode", "ShowNode"):
        api.call(operation, "web")
    for operation in ("ListWaitingNodes", "ListRoutes", "DiscoverNodes", "ListSshChecks"):
        api.call(operation)


def devices(api: Client) -> None:
    api.call("V2AuthorizeDevice", "device", body={"authorized": True})
    api.call("V2SetDeviceAddress", "device", body={"ipv4": "100.64.9.10"})
    api.call("V2SetDeviceKey", "device", body={"keyExpiryDisabled": False})
    api.call("V2SetDeviceRoutes", "device", body={"routes": ["10.0.0.0/24"]})
    api.call("V2TagDevice", "device", body={"tags": ["tag:db"]})
    api.call("V2SetDeviceAttribute", "device", "custom:oncall", body={"value": True, "expiry": FUTURE})
    api.call("GetNodePosture", "device")
    api.call("V2ListDevices", "-", fields="all")
    api.call("V2GetDeviceUpdateStatus", "device")
    for operation in ("V2GetDevice", "V2GetDeviceRoutes", "V2GetDeviceAttributes", "V2ExpireDevice"):
        api.call(operation, "device")
    api.call("V2DeleteDeviceAttribute", "device", "custom:oncall")
    api.call("V2RenameDevice", "device", body={"name": "renamed"})
    api.call("V2DeleteDevice", "renamed")


def services(api: Client) -> None:
    definition = {"ports": ["tcp:443"], "tags": ["tag:web"], "annotations": {"example.com/owner": "ann"}}
    for kind, name in (("Service", "svc:shop"), ("VipService", "svc:wiki")):
        api.call(f"V2Get{kind}", "-", name, status=404)
        api.call(f"V2Set{kind}", "-", name, body=definition)
        api.call(f"V2Get{kind}", "-", name)
    api.call("V2SetServiceApproval", "-", "svc:shop", "web", body={"approved": True})
    api.call("V2GetServiceApproval", "-", "svc:shop", "web")
    assert api.call("V2ListServiceHosts", "-", "svc:shop")["hosts"]
    for operation in ("V2ListServices", "V2ListServiceDefinitions"):
        api.call(operation, "-")
    api.call("ListServices")
    for operation in ("GetService", "RebalanceService"):
        api.call(operation, "svc:shop")
    api.call("V2DeleteService", "-", "svc:shop")
    api.call("V2DeleteVipService", "-", "svc:wiki")


def questions(api: Client) -> None:
    api.call("ExplainAccess", src="laptop", dst="web:443")
    api.call("NodeReach", node="web")
    assert api.call("ListDestinations", node="laptop")["destinations"]
    api.call("ReviewAccess", body={"subject": "web"})
    api.call("ExportAccess", body={"subject": "*"})
    api.call("AccessMatrix", body={})
    api.call("PolicyOverview")
    api.call("EditPolicy", body={"edit": {"section": "groups", "action": "create", "name": "new", "add": ["ann"]}})
    api.call("DiagnoseConnection", body={"src": "laptop", "dst": "web:443"})
    api.call("PolicyImpact", body={"policy": '{"acls": []}'})


def signed_tokens() -> Any:
    return json.loads((Path(__file__).parents[2] / "admin/tests/rsa_id_tokens.json").read_text())


def keys(api: Client) -> None:
    for operation in ("ExpirePreAuthKey", "DeletePreAuthKey"):
        key = api.call("CreatePreAuthKey", body={"user": "ann", "expiration": FUTURE})["preAuthKey"]
        api.call(operation, id=key["id"])
    api.call("ListPreAuthKeys")
    api.call("PrunePreAuthKeys")
    key = api.call("CreateApiKey", body={"role": "personal", "user": "bob"})["apiKey"]
    client = api.call("V2CreateKey", "-", body={"keyType": "client", "scopes": ["auth_keys"], "tags": ["tag:web"]})
    api.call("CreateAccessToken", body={"client_secret": client["key"]})
    api.call("CreateAccessToken", body={"grant_type": "password"}, status=400)
    signed = signed_tokens()
    rules = {"issuer": "https://issuer.example.com", "subject": "repo:acme/*", "audience": "hsraft"}
    request = {"keyType": "federated", "scopes": ["dns"], "jwks": json.dumps(signed["jwks"]), **rules}
    identity = api.call("V2CreateKey", "-", body=request)
    api.call("ExchangeIdToken", body={"client_id": identity["id"], "jwt": signed["tokens"][0]})
    api.call("ExchangeIdToken", body={"client_id": identity["id"], "jwt": "unsigned"}, status=401)
    api.call("V2ChangeKey", "-", client["id"], body={"scopes": ["dns"]})
    auth_key = api.call("V2CreateKey", "-", body={"capabilities": {"devices": {"create": {"tags": ["tag:web"]}}}})
    api.call("V2GetKey", "-", auth_key["id"])
    api.call("V2ListKeys", "-", all=True)
    api.call("ListApiKeys")
    api.call("V2DeleteKey", "-", auth_key["id"])
    api.call("ExpireApiKey", body={"prefix": key})
    api.call("DeleteApiKey", key)
    own, api.key = api.key, api.call("OpenSession")["token"]
    api.call("RenewSession")
    api.call("CloseSession")
    api.key = "hskey-api-invalid"
    api.call("OpenSession", status=401)
    api.key = own


def invitations(api: Client) -> None:
    invitation, login = api.call("CreateInvitation", body={"user": "ann"}), begin_login(api, "phone")
    token = invitation["url"].rpartition("/")[2]
    own, api.key = api.key, api.call("AcceptInvitation", body={"token": token, "nonce": "a" * 16})["token"]
    api.call("AcceptInvitation", body={"token": token, "nonce": "b" * 16}, status=401)
    api.call("GetLogin", login)
    api.call("ClaimLogin", login)
    api.key = own
    api.call("ListInvitations")
    api.call("RevokeInvitation", invitation["id"])


def settings(api: Client) -> None:
    resolvers = [{"address": "192.0.2.53", "useWithExitNode": True}]
    values: dict[str, Any] = {
        "Nameservers": {"dns": ["192.0.2.53"]},
        "SearchPaths": {"searchPaths": ["example.com"]},
        "SplitDns": {"corp.example.com": ["192.0.2.53"]},
        "DnsPreferences": {"magicDNS": True},
        "Dns": {"nameservers": resolvers, "splitDNS": {"corp.example.com": resolvers}},
    }
    for name, value in values.items():
        api.call(f"V2Set{name}", "-", body=value)
        api.call(f"V2Get{name}", "-")
    api.call("V2ChangeSplitDns", "-", body={"corp.example.com": None})
    api.call("ChangeDnsRecords", body={"add": [{"name": "wiki.example.com", "value": "100.64.0.7"}]})
    api.call("ListDnsRecords")
    api.call("V2ChangeSettings", "-", body={"devicesKeyDurationDays": 30, "devicesApprovalOn": None})
    api.call("V2GetSettings", "-")


def reports(api: Client) -> None:
    for (
        operation
    ) in "Health ClusterStatus ListMembers ListRelays ListAudit ListHistory DiscoverMembers ImportStatus".split():
        api.call(operation)
    api.call("ShowOverview")
    api.call("Import", body=api.call("Export")["rows"])
    for after, wanted in ((0, {"change", "online", "status", "waiting"}), (2**40, {"reset"})):
        for name in api.events(after):
            wanted.discard(name)
            if not wanted:
                break


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(204)
        self.end_headers()


def webhooks(api: Client) -> None:
    with HTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        webhook = api.call("CreateWebhook", body={"url": f"http://127.0.0.1:{receiver.server_port}/"})
        api.call("ListWebhooks")
        api.call("TestWebhook", webhook["id"])
        api.call("DeleteWebhook", webhook["id"])
        request = {"endpointUrl": f"http://127.0.0.1:{receiver.server_port}/", "subscriptions": ["nodeCreated"]}
        endpoint = api.call("CreateWebhookEndpoint", "-", body=request)["endpointId"]
        api.call("ListWebhookEndpoints", "-")
        api.call("ChangeWebhookEndpoint", endpoint, body={"subscriptions": ["nodeDeleted"]})
        for operation in "GetWebhookEndpoint RotateWebhookSecret TestWebhookEndpoint DeleteWebhookEndpoint".split():
            api.call(operation, endpoint)
        receiver.shutdown()


class Provider(BaseHTTPRequestHandler):
    """Enough of an identity provider to begin a sign-in. One document is both its metadata and its keys."""

    def do_GET(self) -> None:
        issuer = f"http://{self.headers['Host']}"
        urls = dict.fromkeys(("issuer", "authorization_endpoint", "token_endpoint", "jwks_uri"), issuer)
        supported = {
            "response_types_supported": ["code"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ["RS256"],
        }
        self.send_response_only(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(urls | supported | signed_tokens()["jwks"]).encode())


def sign_in(api: Client) -> None:
    with HTTPServer(("127.0.0.1", 0), Provider) as provider:
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        values = {"oidc.issuer": f"http://127.0.0.1:{provider.server_port}", "oidc.client_id": "hsraft"}
        assert api.call("TestSignIn", body={"values": values})["url"]
        provider.shutdown()


def drills(api: Client) -> None:
    api.call("BeginDrill", body={"id": "example", "forSecs": 60})
    api.call("InjectFault", "example", body={"kind": "slow-disk", "delayMs": 1, "forMs": 30_000})
    api.call("DrillStatus", hash=True)
    api.call("HealFaults", "example")
    api.call("EndDrill", "example")
    api.call("StopDrill")
    api.call("AddDrillWrite", "example", body={"writer": 1, "serial": 1})
    api.call("ListDrillWrites", "example")
    api.call("RecordDrill", "example", body={"verdict": "PASS"})
    api.call("DeliveryStatus")


def lock(api: Client, owner_key: str) -> None:
    api.call("AllowLock", status=403)
    admin_key, api.key = api.key, owner_key
    for operation in ("AllowLock", "LockStatus", "DisallowLock"):
        api.call(operation)
    api.call("ResetLock", status=409)
    api.key = admin_key


def cluster(api: Client) -> None:
    api.call("CreateJoinToken", body={"role": "learner", "from": ["192.0.2.0/24"]})
    api.call("RevokeJoinToken", api.call("ListJoinTokens")["tokens"][-1]["id"])
    api.call("CreateRelayHost", body={"name": "shanghai"})
    api.call("DeleteRelayHost", api.call("ListRelayHosts")["relayHosts"][-1]["name"])
    api.call("ListUrls")
    api.call("ConfirmRecoveryKey", body=api.call("CreateRecoveryKey"))
    for operation in "BeginScrub SaveBackup CompareStates UpgradeStatus FinalizeUpgrade ScrubStatus".split():
        api.call(operation)
    for operation in "RenewCertificate ResealSecrets RotateSealingKey ListCertificates ClockStatus ResetClock".split():
        api.call(operation)
    api.call("SetSettings", body={"values": {"node.expiry": "90d"}})
    for operation in "ListSettings ListSettingsHistory RollBackSettings ReloadSettings".split():
        api.call(operation)
    other = next(member for member in api.call("ListMembers")["members"] if not member["me"])
    api.call("ConnectMember", body={"address": other["peerAddress"]})
    api.call("TransferLeader", body={"to": "hs1"})
    api.call("SetMemberDraining", "hs3", body={"draining": True})
    api.call("SetMemberRole", "hs3", body={"role": "learner"})
    # Generated requests cannot remove the last member, and so cannot end the run.
    for name in ("hs3", "hs2"):
        api.call("RemoveMember", name)
    api.call("RotateAuthority")
