//! Where a command looks for backups.

use std::{path::Path, sync::Arc};

use api::problem::Problem;
use cli::GlobalOptions;
use raft::{
    World,
    backup::{BackupRepository, ObjectStorage},
};
use state_machine::codes;

/// A file, a folder or a bucket.
pub struct Location {
    pub name: String,
    pub storage: Arc<dyn ObjectStorage>,
}

fn open_bucket(config: &bucket::BucketConfig) -> Result<Arc<dyn ObjectStorage>, Problem> {
    bucket::open(config).map_err(|error| Problem::of(&codes::BACKUP_PLACE, error.to_string()))
}

impl Location {
    /// A bucket gets its credentials from the environment.
    pub fn named(name: &str, world: &World) -> Result<Location, Problem> {
        let storage = match bucket::is_bucket(name) {
            true => open_bucket(&bucket::BucketConfig::from_env(name, &crate::environment()))?,
            false => raft::backup::folder(name, &world.disk),
        };
        Ok(Location { name: name.to_owned(), storage })
    }

    /// Without a name: where a member with this configuration writes its backups, with the same credentials.
    pub fn named_or_configured(name: Option<&str>, global: &GlobalOptions, world: &World) -> Result<Location, Problem> {
        if let Some(name) = name {
            let of_env = bucket::BucketConfig::from_env(name, &crate::environment());
            let needs_endpoint = bucket::is_bucket(name) && of_env.endpoint.is_empty();
            let configured = needs_endpoint.then(|| crate::read_config(global).ok()?.backup).flatten();
            return match configured.filter(|it| Path::new(name).starts_with(&it.url)) {
                // Other commands print such names, of one cluster's backups.
                Some(bucket) => {
                    let storage = open_bucket(&bucket::BucketConfig { url: name.to_owned(), ..bucket })?;
                    Ok(Location { name: name.to_owned(), storage })
                }
                None => Location::named(name, world),
            };
        }
        let missing = |why: String| {
            Problem::of(
                &codes::FLAG_MISSING,
                format!("specify the directory or s3://bucket/prefix that contains the backups: {why}"),
            )
        };
        let config = crate::read_config(global).map_err(|error| missing(format!("{error:#}")))?;
        let storage = match &config.backup {
            Some(bucket) => open_bucket(bucket)?,
            None => config.options.backup_place(world).ok_or_else(|| {
                missing("the configuration has neither cluster.backup_dir nor cluster.backup_url".into())
            })?,
        };
        Ok(Location { name: storage.name().to_owned(), storage })
    }

    /// One for each cluster that has backups here.
    pub async fn repositories(&self, world: &World) -> Result<Vec<BackupRepository>, Problem> {
        raft::backup::find_repositories(&self.storage, &world.disk).await.map_err(super::failed)
    }

    /// The same; fails if there is none.
    pub async fn require_repositories(&self, world: &World) -> Result<Vec<BackupRepository>, Problem> {
        let repositories = self.repositories(world).await?;
        if repositories.is_empty() {
            return Err(Problem::of(&codes::BACKUP_NONE, format!("there are no backups in {}", self.name)));
        }
        Ok(repositories)
    }
}
