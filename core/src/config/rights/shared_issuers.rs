//! Issuers that sign for all their customers. A rule for one of them must match a claim that no other customer can get.

use super::TrustRule;

/// An issuer that signs for strangers.
struct SharedIssuer {
    url: &'static str,
    /// The claims whose values no other customer can get. Not among them are `actor`, whom any repository
    /// can lead to start a job, and `job_workflow_ref`, a workflow that others may call.
    customer_claims: &'static [&'static str],
    refusal: &'static str,
}

/// No stored rule is open to their other customers.
const ALWAYS_CHECKED: [SharedIssuer; 3] = [
    SharedIssuer {
        url: "https://token.actions.githubusercontent.com",
        customer_claims: &[
            "repository_owner_id",
            "repository_owner",
            "repository_id",
            "repository",
            "enterprise_id",
            "enterprise",
            "workflow_ref",
            "sub",
        ],
        refusal: "this rule would admit the jobs of any GitHub user: also match repository_owner_id or repository_id",
    },
    SharedIssuer {
        url: "https://gitlab.com",
        customer_claims: &[
            "namespace_id",
            "namespace_path",
            "project_id",
            "project_path",
            "groups_direct",
            "email",
            "sub",
        ],
        refusal: "this rule would admit any GitLab user: also match namespace_id or project_id",
    },
    SharedIssuer {
        url: "https://accounts.google.com",
        customer_claims: &["hd", "email", "sub"],
        refusal: "this rule would admit any Google account: also match hd or email",
    },
];

/// Version 0.5 has stored rules for these without a check, and those must keep working.
const CHECKED_WHEN_ADDED: [SharedIssuer; 3] = [
    SharedIssuer {
        url: "https://agent.buildkite.com",
        customer_claims: &[
            "organization_id",
            "organization_slug",
            "pipeline_id",
            "cluster_id",
            "queue_id",
            "sub",
        ],
        refusal: "this rule admits the jobs of any Buildkite customer: also match organization_id or organization_slug",
    },
    terraform("https://app.terraform.io"),
    terraform("https://app.eu.terraform.io"),
];

const fn terraform(url: &'static str) -> SharedIssuer {
    SharedIssuer {
        url,
        customer_claims: &[
            "terraform_organization_id",
            "terraform_organization_name",
            "terraform_project_id",
            "terraform_workspace_id",
            "terraform_full_workspace",
            "sub",
        ],
        refusal: "this rule admits the runs of any HCP Terraform customer: also match terraform_organization_id",
    }
}

impl TrustRule {
    /// Checks what only a rule that is not stored yet must fulfill.
    pub fn check_new(&self) -> Result<(), &'static str> {
        self.check_customer(&CHECKED_WHEN_ADDED).unwrap_or(Ok(()))
    }

    /// `None` if the issuer is not known to be shared.
    pub(super) fn check_shared_issuer(&self) -> Option<Result<(), &'static str>> {
        self.check_customer(&ALWAYS_CHECKED)
    }

    fn check_customer(&self, issuers: &[SharedIssuer]) -> Option<Result<(), &'static str>> {
        let url = self.issuer.trim_end_matches('/');
        let issuer = issuers
            .iter()
            .find(|issuer| issuer.url.eq_ignore_ascii_case(url))?;
        let names_customer = self
            .matched_claims()
            .any(|claim| issuer.customer_claims.contains(&claim));
        Some(names_customer.then_some(()).ok_or(issuer.refusal))
    }
}
