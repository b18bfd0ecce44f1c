//! Issuers that sign tokens for anybody who signs up, and whether a federated identity names one of their customers.

use state_machine::Federation;

struct Platform {
    /// Without the scheme. An issuer with a further path belongs to one customer.
    issuers: &'static [&'static str],
    /// What stands before the owner in a subject, for the advice.
    subject_start: &'static str,
    /// Claims, and parts of subjects, whose value begins with the owner or identifies one of its objects. Any project can
    /// have a given branch or environment, and can call the reusable workflow of another.
    owner_names: &'static [&'static str],
}

const PLATFORMS: [Platform; 7] = [
    Platform {
        issuers: &["token.actions.githubusercontent.com", "codeberg.org/api/actions"],
        subject_start: "repo:",
        owner_names: &[
            "repository_owner_id",
            "repository_owner",
            "repository_id",
            "repository",
            "repo",
            "enterprise",
            "enterprise_id",
            "workflow_ref",
        ],
    },
    Platform {
        issuers: &[
            "gitlab.com",
            "jihulab.com",
            "jihulab.hk",
            "framagit.org",
            "salsa.debian.org",
            "gitlab.gnome.org",
            "gitlab.freedesktop.org",
            "invent.kde.org",
        ],
        subject_start: "project_path:",
        owner_names: &["namespace_id", "namespace_path", "project_id", "project_path"],
    },
    Platform {
        issuers: &["accounts.google.com"],
        subject_start: "",
        owner_names: &["email", "hd", "google.compute_engine.project_id", "google.compute_engine.project_number"],
    },
    Platform {
        issuers: &["agent.buildkite.com"],
        subject_start: "organization:",
        owner_names: &["organization_slug", "organization_id", "organization", "pipeline_id", "cluster_id"],
    },
    Platform {
        issuers: &["app.terraform.io", "app.eu.terraform.io"],
        subject_start: "organization:",
        owner_names: &[
            "terraform_organization_id",
            "terraform_organization_name",
            "terraform_project_id",
            "terraform_workspace_id",
            "organization",
        ],
    },
    Platform {
        issuers: &["oidc.vercel.com"],
        subject_start: "owner:",
        owner_names: &["owner_id", "owner", "project_id"],
    },
    Platform { issuers: &["api.pulumi.com/oidc"], subject_start: "pulumi:deploy:org:", owner_names: &["org"] },
];

/// Why other customers of a known platform can use this identity, and the remedy.
pub fn missing_owner(rules: &Federation) -> Option<String> {
    let issuer = rules.issuer.to_ascii_lowercase();
    let issuer = issuer.trim_start_matches("https://").trim_end_matches('/');
    PLATFORMS.iter().find(|platform| platform.issuers.contains(&issuer))?.missing_owner(rules)
}

/// Whether the subject has the form of such a platform and names no owner. The issuer may be the company's own GitLab.
pub fn may_lack_owner(rules: &Federation) -> bool {
    let is_alike = |it: &&Platform| {
        !it.subject_start.is_empty() && (rules.subject.starts_with(it.subject_start) || rules.subject.starts_with('*'))
    };
    let mut alike = PLATFORMS.iter().filter(is_alike).peekable();
    alike.peek().is_some() && alike.all(|platform| platform.missing_owner(rules).is_some())
}

/// Issuers are typed with and without their final slash, and Google documents two spellings.
pub fn is_same_issuer(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|issuer| match issuer {
        "accounts.google.com" => "https://accounts.google.com",
        _ => issuer.strip_suffix('/').unwrap_or(issuer),
    });
    one == other
}

impl Platform {
    fn missing_owner(&self, Federation { subject, claims, .. }: &Federation) -> Option<String> {
        let by_claim = claims.iter().any(|(name, pattern)| match name.as_str() {
            "sub" => self.subject_names_owner(pattern),
            name if !self.owner_names.contains(&name) => false,
            "email" => address_names_owner(pattern),
            _ => begins_with_owner(pattern),
        });
        (!by_claim && !self.subject_names_owner(subject)).then(|| {
            format!(
                "the pattern also matches the tokens of other owners; write the whole {}OWNER before any *, or add a claim \
                 rule for the owner, such as {}",
                self.subject_start, self.owner_names[0]
            )
        })
    }

    /// Customers can choose which `NAME:VALUE` pairs their subjects consist of, so even an exact subject may name nobody.
    fn subject_names_owner(&self, subject: &str) -> bool {
        let parts = Vec::from_iter(subject.split(':'));
        // After a wildcard, the text may be part of a name that another customer has chosen.
        let mut pairs = parts.chunks_exact(2).take_while(|pair| !pair[0].contains('*'));
        let owner = pairs.find(|pair| self.owner_names.contains(&pair[0]) || pair[1].contains('*'));
        !subject.contains([':', '*'])
            || owner.is_some_and(|pair| self.owner_names.contains(&pair[0]) && begins_with_owner(pair[1]))
    }
}

/// A name ends at `/`, or at the `@` before its id in GitHub's subjects since July 2026.
fn begins_with_owner(pattern: &str) -> bool {
    pattern.split_once('*').is_none_or(|(fixed, _)| fixed.contains(['/', '@']))
}

/// A private Google account can have an address of any domain that is not a project's.
fn address_names_owner(pattern: &str) -> bool {
    let project = pattern.strip_suffix(".iam.gserviceaccount.com").and_then(|rest| rest.rsplit_once('@'));
    !pattern.contains('*') || project.is_some_and(|(_, name)| !name.contains('*') && !name.starts_with("gcp-sa-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GITHUB: &str = "https://token.actions.githubusercontent.com";

    fn rules(issuer: &str, subject: &str, claim: &str) -> Federation {
        let claims = claim.split_once('=').map(|(name, pattern)| (name.into(), pattern.into()));
        Federation {
            issuer: issuer.into(),
            subject: subject.into(),
            claims: claims.into_iter().collect(),
            ..Federation::default()
        }
    }

    #[test]
    fn only_a_claim_rule_for_the_owner_makes_up_for_a_wide_subject() {
        for subject in [
            "repo:*",
            "repo:acme*",
            "repo:*/app:*",
            "*:ref:refs/heads/main",
            "repo:*@12/*",
            "environment:prod",
            "repository_owner_id:4*",
            "job_workflow_ref:acme/ci/*",
            "environment:*:repo:acme/*",
        ] {
            for claim in ["repository_owner_id=42", "repository=acme/*", "sub=repo:acme/*"] {
                assert_eq!(missing_owner(&rules(GITHUB, subject, claim)), None, "{subject} {claim}");
            }
            for claim in ["", "ref=refs/heads/main", "repository_owner=acme*", "repository=*/app", "sub=ref:refs/*"] {
                assert!(missing_owner(&rules(GITHUB, subject, claim)).is_some(), "{subject} {claim}");
            }
        }
    }

    #[test]
    fn every_platform_needs_an_owner() {
        for (issuer, subject, claim, has_owner) in [
            (GITHUB, "repo:acme/*", "", true),
            (GITHUB, "repo:acme/app:pull_request", "", true),
            (GITHUB, "repo:acme@*/app@*:*", "", true),
            (GITHUB, "repository_owner_id:42:*", "", true),
            (GITHUB, "environment:prod:repository_owner:acme", "", true),
            ("https://token.actions.githubusercontent.com/", "repo:*", "", false),
            ("https://token.actions.githubusercontent.com/acme", "repo:*", "", true),
            ("https://jihulab.com", "project_path:*", "ref_protected=true", false),
            ("https://jihulab.com", "project_path:acme/*", "", true),
            ("accounts.google.com", "1*", "email=*.iam.gserviceaccount.com", false),
            ("https://accounts.google.com", "1*", "email=ci@*", false),
            ("https://accounts.google.com", "1*", "email=*@acme.iam.gserviceaccount.com", true),
            ("https://accounts.google.com", "107691503500061507151", "", true),
            ("https://agent.buildkite.com", "organization:*:pipeline:app:*", "", false),
            ("https://app.terraform.io", "organization:acme:*", "", true),
            ("https://api.pulumi.com/oidc", "pulumi:deploy:org:acme:*", "", true),
        ] {
            assert_eq!(
                missing_owner(&rules(issuer, subject, claim)).is_none(),
                has_owner,
                "{issuer} {subject} {claim}"
            );
        }
        let subjects = ["project_path:*", "project_path:acme/*", "system:serviceaccount:*"];
        assert_eq!(
            subjects.map(|subject| may_lack_owner(&rules("https://git.example", subject, ""))),
            [true, false, false]
        );
    }
}
