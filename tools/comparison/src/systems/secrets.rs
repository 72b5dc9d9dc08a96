//! The certificates and tokens of a secure cluster. Roomkeeper's command line makes them, for the peer too.

use std::path::{Path, PathBuf};

use anyhow::Result;
use roomkeeper_tls::Roots;

use super::NODES;
use crate::servers::{Servers, output_of};

#[derive(Debug)]
pub(crate) struct Secrets {
    program: PathBuf,
    /// Has `ca.crt`, `token.key.pub`, and `nN.crt` and `nN.key` for each node.
    pub(super) folder: String,
    pub(super) roots: Roots,
    /// A token that allows everything.
    pub(super) admin_token: String,
}

impl Secrets {
    pub(crate) async fn create(program: &Path, servers: &Servers) -> Result<Self> {
        let folder = std::path::absolute(servers.path_of("secrets"))?;
        std::fs::create_dir(&folder)?;
        let folder = folder.display().to_string();
        let mut commands = vec!["cert init".to_owned(), "token key --out token.key".to_owned()];
        commands.extend((0..NODES).map(|index| format!("cert issue n{index} 127.0.0.1")));
        let binary = program.display().to_string();
        for command in &commands {
            // They write to the current folder.
            let mut arguments = vec!["-C", folder.as_str(), binary.as_str()];
            arguments.extend(command.split(' '));
            output_of(Path::new("env"), &arguments).await?;
        }
        let roots = Roots::read(&Path::new(&folder).join("ca.crt"))?;
        let mut secrets = Self { program: program.to_owned(), folder, roots, admin_token: String::new() };
        secrets.admin_token = secrets.token("admin", &["--actions", "all", "--role", "admin"]).await?;
        Ok(secrets)
    }

    /// A token for all rooms. `rights` are flags of `token create`.
    pub(super) async fn token(&self, user: &str, rights: &[&str]) -> Result<String> {
        let key = format!("{}/token.key", self.folder);
        let mut arguments = vec!["token", "create", "--kid", "main", "--rooms", "*", "--ttl", "3h"];
        arguments.extend(["--key", key.as_str(), "--sub", user]);
        arguments.extend_from_slice(rights);
        Ok(output_of(&self.program, &arguments).await?.trim().to_owned())
    }
}
