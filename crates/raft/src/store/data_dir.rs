//! A node's data directory: its layout, its owner, and the lock that admits one process at a time.
//!
//! ```text
//! meta          version, cluster, node, Raft id, directory id: written once
//! lock          held by the process that has the directory open
//! finalized     the log version up to which an operator has finalized upgrades
//! log/          the write-ahead log, which is the truth
//! state/        the rows changed since each group's snapshot, which can be rebuilt
//! stays         the users groups that have left this node, or have come back
//! marks         how far this disk and those of the peers have come
//! clean         the log indexes before which no file holds deleted rows
//! snapshots/    one directory for each group
//! models/       trained models, named by the hash of their content
//! trainings/    checkpoints of a training run that is under way, named likewise
//! lost-<n>/     the log, state and id of a member that this node gave up
//! ```

use std::fs::{self, File, OpenOptions, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_base::durable;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{ClusterName, GroupId, NodeName};
use prost::Message;

use super::error::StoreError;
use crate::store::checked_file::{read_checked, write_checked};
use crate::types::{NODE_RAFT_ID_BOUND, RaftId};

/// The layout version that this build creates, and the newest that it opens.
pub const LAYOUT_VERSION: u32 = 1;

/// The entries that make a node the member that it is. The others, for example buffered events, outlive a member.
const MEMBER_ENTRIES: [&str; 6] = ["meta", "log", "state", "stays", "clean", "snapshots"];
/// The sled database of releases 0.1 and 0.2, once it is set aside.
const FORMER_STATE: &str = "state.former";
/// The directory that the entries of a lost member are moved to. It gets its final name once all of them are there.
const UNFINISHED_MOVE: &str = "lost.part";

/// The reason why a data directory can't be used.
#[derive(Debug, Clone, thiserror::Error)]
pub enum DataDirError {
    /// A newer build created the directory.
    #[error(
        "{path} has layout version {found}, this build opens up to {LAYOUT_VERSION}: install the newer release again"
    )]
    NewerVersion {
        /// The directory.
        path: PathBuf,
        /// The version found.
        found: u32,
    },
    /// The directory belongs to another cluster or node.
    #[error(
        "{path} belongs to {found_what} {found}, not to {wanted}: name this node's own folder, or an empty one"
    )]
    WrongOwner {
        /// The directory.
        path: PathBuf,
        /// `cluster` or `node`.
        found_what: &'static str,
        /// The owner that was found.
        found: String,
        /// The cluster or node that opens the directory.
        wanted: String,
    },
    /// Another process has it open.
    #[error("{path} is in use by another process: stop that one first")]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The directory holds data but does not name its owner.
    #[error(
        "{path} holds a log but no meta file: it is not a whole data directory, so start with an empty one"
    )]
    MissingMeta {
        /// The directory.
        path: PathBuf,
    },
    /// The file system refused, or the meta file is damaged.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl DataDirError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NewerVersion { .. } => ErrorKind::Stale,
            Self::WrongOwner { .. } | Self::MissingMeta { .. } => ErrorKind::Invalid,
            Self::InUse { .. } => ErrorKind::Unavailable,
            Self::Store(error) => error.kind(),
        }
    }
}

#[derive(Clone, PartialEq, Message)]
struct MetaForm {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(string, tag = "2")]
    cluster: String,
    #[prost(string, tag = "3")]
    node: String,
    #[prost(uint64, tag = "4")]
    raft_id: u64,
    #[prost(bytes = "vec", tag = "5")]
    directory: Vec<u8>,
}

/// The random id of a data directory. Every log segment names it.
pub type DirectoryId = [u8; 16];

/// An open data directory. Clones share the lock, which is held until the last one is dropped.
#[derive(Debug, Clone)]
pub struct DataDir {
    path: PathBuf,
    raft_id: RaftId,
    id: DirectoryId,
    _lock: Arc<File>,
}

impl DataDir {
    /// Opens the directory of `node` in `cluster`. If there is none, creates it with a new Raft id.
    ///
    /// # Errors
    /// [`DataDirError`] when the directory belongs to another node, is newer, in use or incomplete, or can't be
    /// written.
    pub fn open(path: &Path, cluster: &ClusterName, node: &NodeName) -> Result<Self, DataDirError> {
        fs::create_dir_all(path).map_err(StoreError::io("create", path))?;
        let lock = lock_directory(path)?;
        if path.join(UNFINISHED_MOVE).exists() {
            move_member(path)?;
        }
        let meta = path.join("meta");
        // An earlier process may have been killed before the file's name was durable.
        durable::sync_parent(&meta).map_err(StoreError::io("sync", &meta))?;
        let form = read_meta(&meta)?.map_or_else(|| create_meta(path, cluster, node), Ok)?;
        check_meta(path, &form, cluster, node)?;
        let id = form.directory.as_slice().try_into().map_err(|_| StoreError::Damaged {
            what: meta.display().to_string(),
            why: "the directory id is not 16 bytes long".to_owned(),
        })?;
        Ok(Self { path: path.to_owned(), raft_id: form.raft_id, id, _lock: Arc::new(lock) })
    }

    /// Checks that [`DataDir::open`] would accept the directory's owner and version. It changes nothing.
    pub fn check_owner(
        path: &Path,
        cluster: &ClusterName,
        node: &NodeName,
    ) -> Result<(), DataDirError> {
        read_meta(&path.join("meta"))?.map_or(Ok(()), |form| check_meta(path, &form, cluster, node))
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the id with which the node registers.
    pub fn raft_id(&self) -> RaftId {
        self.raft_id
    }

    /// Returns the directory's own random id.
    pub fn id(&self) -> DirectoryId {
        self.id
    }

    /// Returns the directory of the write-ahead log.
    pub fn log_path(&self) -> PathBuf {
        self.path.join("log")
    }

    /// Returns the directory of a group's layers.
    pub(super) fn layers_path(&self, group: &GroupId) -> PathBuf {
        self.path.join("state").join(group.to_string())
    }

    /// Moves the database of releases 0.1 and 0.2 aside. Snapshots and log hold all that it has. Those releases can be
    /// put back, since they rebuild a state that has no checkpoint.
    pub(super) fn set_former_state_aside(&self) -> Result<(), StoreError> {
        let state = self.path.join("state");
        let aside = self.path.join(FORMER_STATE);
        remove_tree(&self.path.join("checkpoint"))?;
        if state.join("conf").exists() {
            remove_tree(&aside)?;
            fs::rename(&state, &aside).map_err(StoreError::io("move aside", &state))?;
        }
        Ok(())
    }

    /// Lists the copies of rows that nothing reads: former and damaged states, damaged snapshots, and lost members.
    pub fn list_leftovers(&self) -> Vec<PathBuf> {
        let list =
            |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
        let snapshots = list(&self.path.join("snapshots")).flat_map(|group| list(&group));
        let is_leftover = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name == FORMER_STATE || name.ends_with(".damaged") || name.starts_with("lost-")
        };
        list(&self.path).chain(snapshots).filter(is_leftover).collect()
    }

    /// Returns the directory of a group's snapshots.
    pub fn snapshots_path(&self, group: &GroupId) -> PathBuf {
        self.path.join("snapshots").join(group.to_string())
    }
}

/// Gives up the node's membership in all groups. Moves its log, state and id to a new directory inside `path`, and
/// returns that directory. The next [`DataDir::open`] creates a new member. Nothing is deleted.
///
/// `path` itself stays, since it may be a mount point. No system renames one.
///
/// # Errors
/// [`DataDirError`] when the directory is in use, or the file system refuses. The next [`DataDir::open`] then goes on.
pub fn set_member_aside(path: &Path) -> Result<PathBuf, DataDirError> {
    let _lock = lock_directory(path)?;
    Ok(move_member(path)?)
}

fn move_member(path: &Path) -> Result<PathBuf, StoreError> {
    let target = path.join(UNFINISHED_MOVE);
    fs::create_dir_all(&target).map_err(StoreError::io("create", &target))?;
    // From here on, every start resumes the move. A member without its log could vote twice in a term.
    durable::sync_dir(path).map_err(StoreError::io("sync", path))?;
    for name in MEMBER_ENTRIES {
        let entry = path.join(name);
        match fs::rename(&entry, target.join(name)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(StoreError::io("move aside", &entry)(error));
            }
            _ => {}
        }
    }
    durable::sync_dir(&target).map_err(StoreError::io("sync", &target))?;
    durable::sync_dir(path).map_err(StoreError::io("sync", path))?;
    let free = (1_u32..).map(|n| path.join(format!("lost-{n}"))).find(|aside| !aside.exists());
    let aside = free.unwrap_or_else(|| path.join("lost"));
    fs::rename(&target, &aside).map_err(StoreError::io("rename", &target))?;
    durable::sync_dir(path).map_err(StoreError::io("sync", path))?;
    Ok(aside)
}

/// Removes a file or a directory with all in it, if it exists.
pub fn remove_tree(path: &Path) -> Result<(), StoreError> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(StoreError::io("remove", path)(error))
        }
        _ => Ok(()),
    }
}

fn lock_directory(path: &Path) -> Result<File, DataDirError> {
    let name = path.join("lock");
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&name)
        .map_err(StoreError::io("open", &name))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DataDirError::InUse { path: path.to_owned() }),
        Err(TryLockError::Error(error)) => Err(StoreError::io("lock", &name)(error).into()),
    }
}

fn read_meta(file: &Path) -> Result<Option<MetaForm>, StoreError> {
    let damaged = |why| StoreError::Damaged { what: file.display().to_string(), why };
    let form = read_checked(file)?.map(|body| MetaForm::decode(body.as_slice()));
    form.transpose().map_err(|error| damaged(error.to_string()))
}

fn create_meta(
    path: &Path,
    cluster: &ClusterName,
    node: &NodeName,
) -> Result<MetaForm, DataDirError> {
    // A new Raft id over an old log would make one member out of two. So it is refused.
    if path.join("log").exists() {
        return Err(DataDirError::MissingMeta { path: path.to_owned() });
    }
    let form = MetaForm {
        version: LAYOUT_VERSION,
        cluster: cluster.to_string(),
        node: node.to_string(),
        raft_id: rand::random_range(1..NODE_RAFT_ID_BOUND),
        directory: rand::random::<DirectoryId>().to_vec(),
    };
    write_checked(&path.join("meta"), &form.encode_to_vec())?;
    durable::sync_parent(path).map_err(StoreError::io("sync", path))?;
    Ok(form)
}

fn check_meta(
    path: &Path,
    form: &MetaForm,
    cluster: &ClusterName,
    node: &NodeName,
) -> Result<(), DataDirError> {
    let path = path.to_owned();
    let foreign = |found_what, found: &str, wanted: &str| DataDirError::WrongOwner {
        path: path.clone(),
        found_what,
        found: found.to_owned(),
        wanted: wanted.to_owned(),
    };
    if form.version > LAYOUT_VERSION {
        return Err(DataDirError::NewerVersion { path, found: form.version });
    }
    if form.cluster != cluster.as_str() {
        return Err(foreign("cluster", &form.cluster, cluster.as_str()));
    }
    if form.node != node.as_str() {
        return Err(foreign("node", &form.node, node.as_str()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn open(path: &Path, cluster: &str, node: &str) -> Result<DataDir, DataDirError> {
        DataDir::open(path, &cluster.parse().unwrap(), &node.parse().unwrap())
    }

    #[test]
    fn a_directory_stays_whose_it_was() {
        let dir = tempfile::tempdir().unwrap();
        let first = open(dir.path(), "c1", "eu-1").unwrap();
        let raft_id = first.raft_id();
        let id = first.id();
        assert!(raft_id > 0 && raft_id < NODE_RAFT_ID_BOUND);
        assert_matches!(open(dir.path(), "c1", "eu-1"), Err(DataDirError::InUse { .. }));
        drop(first);
        let again = open(dir.path(), "c1", "eu-1").unwrap();
        assert_eq!((again.raft_id(), again.id()), (raft_id, id));
        drop(again);
        for (cluster, node) in [("c2", "eu-1"), ("c1", "eu-2")] {
            let error = open(dir.path(), cluster, node).unwrap_err();
            assert_matches!(error, DataDirError::WrongOwner { .. });
        }
    }

    #[test]
    fn a_newer_layout_and_a_lost_meta_file_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        drop(open(dir.path(), "c1", "eu-1").unwrap());
        let meta = dir.path().join("meta");
        let body = read_checked(&meta).unwrap().unwrap();
        let mut form = MetaForm::decode(body.as_slice()).unwrap();
        form.version += 1;
        write_checked(&meta, &form.encode_to_vec()).unwrap();
        assert_matches!(
            open(dir.path(), "c1", "eu-1"),
            Err(DataDirError::NewerVersion { found: 2, .. })
        );
        fs::remove_file(&meta).unwrap();
        fs::create_dir(dir.path().join("log")).unwrap();
        assert_matches!(open(dir.path(), "c1", "eu-1"), Err(DataDirError::MissingMeta { .. }));
    }

    /// Creates a directory with a member's entries and two others. Returns the member's Raft id.
    fn create_member(path: &Path) -> RaftId {
        let raft_id = open(path, "c1", "eu-1").unwrap().raft_id();
        for name in ["log", "state", "snapshots", "buffer", "lost+found"] {
            fs::create_dir(path.join(name)).unwrap();
            fs::write(path.join(name).join("file"), name).unwrap();
        }
        raft_id
    }

    /// The directory may be a mount point, so it is the same one afterwards.
    #[test]
    fn a_lost_member_is_moved_inside_its_directory() {
        use std::os::unix::fs::MetadataExt as _;

        let dir = tempfile::tempdir().unwrap();
        let inode = || fs::metadata(dir.path()).unwrap().ino();
        let before = inode();
        for number in 1..3 {
            let old = create_member(dir.path());
            let aside = set_member_aside(dir.path()).unwrap();
            assert_eq!(aside, dir.path().join(format!("lost-{number}")));
            assert_eq!(fs::read(aside.join("log/file")).unwrap(), b"log");
            assert!(aside.join("meta").exists() && !dir.path().join("state").exists());
            assert_ne!(open(dir.path(), "c1", "eu-1").unwrap().raft_id(), old);
            for name in ["buffer", "lost+found"] {
                fs::remove_dir_all(dir.path().join(name)).unwrap();
            }
        }
        assert_eq!(inode(), before);
    }

    #[test]
    fn a_member_that_was_moved_by_half_never_opens_again() {
        for moved in 0..=MEMBER_ENTRIES.len() {
            let dir = tempfile::tempdir().unwrap();
            let old = create_member(dir.path());
            let target = dir.path().join(UNFINISHED_MOVE);
            fs::create_dir(&target).unwrap();
            for name in &MEMBER_ENTRIES[..moved] {
                // Not every member has all of the entries.
                let _ = fs::rename(dir.path().join(name), target.join(name));
            }
            assert_ne!(open(dir.path(), "c1", "eu-1").unwrap().raft_id(), old, "{moved} moved");
            assert!(dir.path().join("lost-1/log/file").exists(), "{moved} moved");
            assert!(!dir.path().join("log").exists() && !target.exists(), "{moved} moved");
        }
    }
}
