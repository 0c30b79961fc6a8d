//! The flags with which every command finds its router and its token.

use std::path::PathBuf;

use crate::api::ApiClient;
use crate::dev::{DevRouter, DevTokenMinter, STAFF_SCOPES, StaffMember, StateLayout};
use crate::error::ClientError;
use crate::serve_folder::ServeFolder;
use crate::token_source::TokenSource;

const NO_TOKEN: ClientError = ClientError::Usage("--router needs --token or --token-file");

/// The router to call, and the token to show.
#[derive(Clone, clap::Args)]
#[command(next_help_heading = "Cluster")]
pub struct RouterArgs {
    /// Address of a router, https://host:port. The default is that of `dev` or `serve` in --dir.
    #[allow(rustdoc::bare_urls, reason = "the text is that of --help")]
    #[arg(long, value_name = "URL", alias = "url")]
    pub router: Option<String>,
    /// The token. The folder of `dev` or `serve` needs none.
    #[arg(long)]
    token: Vec<String>,
    /// File with the token. It is read before each call, so it can be renewed meanwhile.
    #[arg(long, value_name = "FILE")]
    token_file: Vec<PathBuf>,
    /// PEM file with further CAs to trust.
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// The folder of `serve`, or the state of `dev`. Both are found in the current folder.
    #[arg(long, default_value = ".bailiwick")]
    pub dir: PathBuf,
}

impl std::fmt::Debug for RouterArgs {
    /// Omits the tokens.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RouterArgs").field("router", &self.router).finish_non_exhaustive()
    }
}

impl RouterArgs {
    /// Returns the flags that name the cluster of `bailiwick dev` in a folder.
    pub fn from_layout(layout: &StateLayout) -> Self {
        let dir = layout.root().to_owned();
        Self { router: None, token: Vec::new(), token_file: Vec::new(), ca_file: None, dir }
    }

    /// Returns the layout of the development cluster in `--dir`.
    pub fn layout(&self) -> StateLayout {
        StateLayout::new(&self.dir)
    }

    /// Returns the development router to call. Returns `None` if there is none, or if `--router` names another
    /// cluster. That one must not get a token of the development cluster.
    pub fn find_dev_router(&self) -> Option<DevRouter> {
        let named = self.router.as_ref().map(|address| address.trim_end_matches('/'));
        let mut routers = DevRouter::list_all(&self.layout()).into_iter();
        routers.find(|router| named.is_none_or(|named| named == router.api_url()))
    }

    /// Returns the folder of `serve`, unless `--router` names another router. That one must not get the folder's key.
    pub fn find_serve_folder(&self) -> Option<ServeFolder> {
        let folder = ServeFolder::find(&self.dir)?;
        let Some(named) = &self.router else { return Some(folder) };
        (folder.connect_router().ok()?.address() == named.trim_end_matches('/')).then_some(folder)
    }

    /// Creates a client of the console of `dev` or `serve`. For another cluster, `--router` is the console's address.
    ///
    /// # Errors
    /// [`ClientError::NoCluster`], or the fault of the router's settings.
    pub fn connect_console(&self) -> Result<ApiClient, ClientError> {
        if let Some(folder) = self.find_serve_folder() {
            return folder.connect_console();
        }
        match self.find_dev_router() {
            Some(router) => ApiClient::new(&router.admin_url()),
            None => self.connect_without_token(),
        }
    }

    /// Creates a client without a token.
    ///
    /// # Errors
    /// [`ClientError::NoCluster`], or the fault of `--router` or `--ca-file`.
    pub fn connect_without_token(&self) -> Result<ApiClient, ClientError> {
        if let Some(folder) = self.find_serve_folder() {
            return folder.connect_router();
        }
        let address = self.router.clone().or_else(|| Some(self.find_dev_router()?.api_url()));
        let address = address.ok_or_else(|| self.layout().no_cluster_error())?;
        let read = |file| std::fs::read(file).map_err(ClientError::file_error(file));
        let ca_pem = self.ca_file.as_deref().map(read).transpose()?;
        ApiClient::with_authorities(&address, ca_pem.map(Into::into))
    }

    /// Creates a client with the one token of the flags. Without one, it acts as staff of the development cluster:
    /// as `person`, or else as a person who works at the router.
    ///
    /// # Errors
    /// As [`RouterArgs::connect_without_token`], or the reason why there is no token.
    pub fn connect(&self, person: Option<StaffMember>) -> Result<ApiClient, ClientError> {
        let args = person.map_or_else(|| Ok(self.clone()), |person| self.at_router_of(person))?;
        let client = args.connect_without_token()?;
        if let Some(token) = args.find_token()? {
            return Ok(client.with_token_source(token));
        }
        let router = args.find_dev_router().ok_or(NO_TOKEN)?;
        let person =
            person.or_else(|| StaffMember::find_in_domain(&router.domain)).ok_or(NO_TOKEN)?;
        Ok(client.with_token_source(self.open_dev_token(person.handle, router, STAFF_SCOPES)?))
    }

    /// Creates a client for each token of the flags, and at least one. Without tokens, each domain of the development
    /// cluster gives one for `name` and `scopes`.
    pub fn connect_each(
        &self,
        name: &'static str,
        scopes: &'static str,
    ) -> Result<(ApiClient, Vec<ApiClient>), ClientError> {
        let client = self.connect_without_token()?;
        let mut tokens: Vec<_> = self.open_tokens().collect::<Result<_, _>>()?;
        if tokens.is_empty() && self.find_dev_router().is_some() {
            let routers = DevRouter::list_all(&self.layout()).into_iter();
            tokens = routers
                .map(|router| self.open_dev_token(name, router, scopes))
                .collect::<Result<_, _>>()?;
        }
        let mut clients = tokens.into_iter().map(|token| client.with_token_source(token));
        Ok((clients.next().ok_or(NO_TOKEN)?, clients.collect()))
    }

    /// Creates a client for each token of the flags, and at least one. Without tokens, a member of staff of each domain
    /// of the development cluster calls that domain's router.
    pub fn connect_as_staff(&self) -> Result<Vec<ApiClient>, ClientError> {
        let client = self.connect_without_token()?;
        if self.has_token_flag() || self.find_serve_folder().is_some() {
            return self.open_tokens().map(|token| Ok(client.with_token_source(token?))).collect();
        }
        self.find_dev_router().ok_or(NO_TOKEN)?;
        let connect = |router: DevRouter| {
            let person = StaffMember::find_in_domain(&router.domain).ok_or(NO_TOKEN)?;
            let client = client.with_address(&router.api_url())?;
            Ok(client.with_token_source(self.open_dev_token(
                person.handle,
                router,
                STAFF_SCOPES,
            )?))
        };
        DevRouter::list_all(&self.layout()).into_iter().map(connect).collect()
    }

    /// Returns the one token of the flags, if they give one.
    ///
    /// # Errors
    /// [`ClientError::File`], or [`ClientError::Usage`] for several tokens.
    pub fn read_token(&self) -> Result<Option<String>, ClientError> {
        self.find_token()?.map(|token| token.read_token()).transpose()
    }

    /// Prefers `--token`, since a variable may name the file.
    fn find_token(&self) -> Result<Option<TokenSource>, ClientError> {
        if self.token.len() > 1 || self.token_file.len() > 1 {
            return Err(ClientError::Usage(
                "this command takes one token: give --token or --token-file once",
            ));
        }
        self.open_tokens().next().transpose()
    }

    fn has_token_flag(&self) -> bool {
        !self.token.is_empty() || !self.token_file.is_empty()
    }

    /// Opens the tokens of the flags, or else the key in the folder of `serve`.
    fn open_tokens(&self) -> impl Iterator<Item = Result<TokenSource, ClientError>> {
        let texts = self.token.iter().cloned().map(TokenSource::Text).map(Ok);
        let folder = self.find_serve_folder().filter(|_| !self.has_token_flag());
        let files = self.token_file.iter().cloned().chain(folder.map(|it| it.operator_key_file()));
        texts.chain(files.map(|file| TokenSource::from_file(&file)))
    }

    fn open_dev_token(
        &self,
        name: &'static str,
        router: DevRouter,
        scopes: &'static str,
    ) -> Result<TokenSource, ClientError> {
        let minter = Box::new(DevTokenMinter::open(&self.layout())?);
        Ok(TokenSource::Dev { minter, name, home: router.location, scopes })
    }

    fn at_router_of(&self, person: StaffMember) -> Result<Self, ClientError> {
        let own = person.find_router(&self.layout()).map(|router| router.api_url());
        match (&self.router, own) {
            (None, own) => Ok(Self { router: Some(own?), ..self.clone() }),
            (Some(named), Ok(own)) if named.trim_end_matches('/') == own => Ok(self.clone()),
            _ => Err(ClientError::Usage(
                "--as works only at that person's development router: leave out --router and BAILIWICK_POLICY_ROUTER",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: RouterArgs,
    }

    /// Returns the address of the client that these flags give beside a development cluster, or the error.
    fn connect(flags: &str, person: Option<&str>) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        for (domain, port, location) in [("us", 2, "US-CA"), ("eu", 1, "EU-DE")] {
            let dir = StateLayout::new(folder.path()).router_dir(domain);
            std::fs::create_dir_all(&dir).unwrap();
            let text =
                format!("listen = 'dev:{port}'\nadmin_listen = 'dev:9'\nlocation = '{location}'");
            std::fs::write(dir.join("router.toml"), text).unwrap();
        }
        let arguments = ["test", "--dir", folder.path().to_str().unwrap()];
        let args = Line::parse_from(arguments.into_iter().chain(flags.split_whitespace())).args;
        let client = args.connect(person.map(|person| person.parse().unwrap()));
        client.map(|client| client.address().to_owned()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_development_cluster_needs_no_flags() {
        assert_eq!(connect("", None).unwrap(), "http://dev:1");
        assert_eq!(connect("", Some("dan")).unwrap(), "http://dev:2");
        assert_eq!(connect("--router http://dev:2/", None).unwrap(), "http://dev:2");
    }

    #[test]
    fn another_cluster_gets_no_token_of_the_development_cluster() {
        assert!(connect("--router https://shop", None).unwrap_err().contains("needs --token"));
        assert!(
            connect("--router https://shop", Some("ada")).unwrap_err().contains("--as works only")
        );
        assert!(
            connect("--router http://dev:2", Some("ada")).unwrap_err().contains("--as works only")
        );
        assert_eq!(connect("--router https://shop --token t", None).unwrap(), "https://shop");
    }

    #[test]
    fn the_key_of_serve_goes_only_to_its_own_router() {
        let root = tempfile::tempdir().unwrap();
        let folder = ServeFolder::new(root.path());
        for (file, text) in [
            (folder.node_config(), ""),
            (folder.router_config(), "listen = '0.0.0.0:1'\nadmin_listen = '127.0.0.1:2'"),
            (folder.operator_key_file(), "own"),
        ] {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        }
        for (flags, token) in [
            ("", Some("own")),
            ("--router http://127.0.0.1:1/", Some("own")),
            ("--router https://shop", None),
            ("--token other", Some("other")),
        ] {
            let arguments = ["test", "--dir", root.path().to_str().unwrap()];
            let args = Line::parse_from(arguments.into_iter().chain(flags.split_whitespace())).args;
            assert_eq!(args.read_token().unwrap().as_deref(), token, "{flags}");
        }
    }

    #[test]
    fn a_second_token_is_not_dropped_in_silence() {
        assert!(connect("--token a --token b", None).unwrap_err().contains("takes one token"));
    }
}
