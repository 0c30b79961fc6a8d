//! A simulated disk. A power cut may lose writes that were not synced, in part and out of order. Calls can be made to
//! fail.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_base::injected_bug;
use bailiwick_core::rng::SplitMix64;
use bailiwick_raft::wal::disk::{DiskFile, FileSystem};
use parking_lot::{Mutex, MutexGuard};

/// The bytes that a device writes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// The calls that change or sync something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskCall {
    /// A write to a file.
    Write,
    /// A sync of a file.
    Sync,
    /// Any other change: creating, removing, cutting, or syncing a directory.
    Other,
}

/// The fault of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DiskFault {
    /// The call fails, and so do later ones of its kind.
    Fails(DiskCall, io::ErrorKind),
    /// The call fails, and later ones succeed.
    FailsOnce(DiskCall, io::ErrorKind),
    /// The power fails. No later call succeeds.
    PowerCut,
}

#[derive(Debug, Clone)]
enum FileChange {
    Write(u64, Vec<u8>),
    Cut(u64),
}

/// A file: the bytes that a reader sees, the durable bytes, and the changes in between.
#[derive(Debug, Default)]
struct SimFileContent {
    visible: Vec<u8>,
    durable: Vec<u8>,
    pending: Vec<FileChange>,
}

type SharedFileContent = Arc<Mutex<SimFileContent>>;

#[derive(Debug, Default)]
struct SimState {
    files: BTreeMap<PathBuf, SharedFileContent>,
    /// The files that are sure to survive a power cut.
    durable: BTreeMap<PathBuf, SharedFileContent>,
    /// The directories that were created, and whether they are sure to survive a power cut.
    directories: BTreeMap<PathBuf, bool>,
    calls: u64,
    /// The number of a call, and the fault that begins with it.
    planned_fault: Option<(u64, DiskFault)>,
    active_fault: Option<DiskFault>,
}

/// The simulated disk. Clones are the same disk.
#[derive(Debug, Clone, Default)]
pub struct SimDisk {
    state: Arc<Mutex<SimState>>,
}

impl SimDisk {
    /// Returns the number of calls so far that change or sync something.
    pub fn call_count(&self) -> u64 {
        self.state.lock().calls
    }

    /// Makes calls of one kind fail, from the `nth` call on, counted from now.
    pub fn fail_calls_from(&self, nth: u64, call: DiskCall, kind: io::ErrorKind) {
        let mut state = self.state.lock();
        state.planned_fault = Some((state.calls + nth, DiskFault::Fails(call, kind)));
    }

    /// Makes one call of one kind fail: the first from the `nth` call on, counted from now.
    pub fn fail_call_once(&self, nth: u64, call: DiskCall, kind: io::ErrorKind) {
        let mut state = self.state.lock();
        state.planned_fault = Some((state.calls + nth, DiskFault::FailsOnce(call, kind)));
    }

    /// Cuts the power at the `nth` call, counted from now.
    pub fn cut_power_at(&self, nth: u64) {
        let mut state = self.state.lock();
        state.planned_fault = Some((state.calls + nth, DiskFault::PowerCut));
    }

    /// Ends all faults. What a failed call has lost stays lost.
    pub fn end_faults(&self) {
        let mut state = self.state.lock();
        state.planned_fault = None;
        state.active_fault = None;
    }

    /// Flips one bit of one file, as bit rot does. `seed` chooses the bit. A disk without bytes stays as it is.
    pub fn flip_random_bit(&self, seed: u64) {
        let mut rng = SplitMix64::new(seed);
        let state = self.state.lock();
        let written: Vec<&SharedFileContent> =
            state.files.values().filter(|file| !file.lock().durable.is_empty()).collect();
        let Some(file) = written.get(rng.next_index(written.len())) else { return };
        let mut content = file.lock();
        let at = rng.next_index(content.durable.len());
        let bit = rng.next_below(8);
        let SimFileContent { visible, durable, .. } = &mut *content;
        for byte in [visible.get_mut(at), durable.get_mut(at)].into_iter().flatten() {
            *byte ^= 1 << bit;
        }
    }

    /// Returns the disk as it is after a power cut. Everything that was synced is there. Of the rest, `seed` decides
    /// which sectors have reached the device.
    pub fn after_power_cut(&self, seed: u64) -> Self {
        let mut rng = SplitMix64::new(seed);
        let mut state = self.state.lock();
        state.active_fault = Some(DiskFault::PowerCut);
        let mut found = state.durable.clone();
        for (path, file) in &state.files {
            if rng.next_below(2) == 0 {
                found.insert(path.clone(), file.clone());
            }
        }
        for path in state.durable.keys() {
            if !state.files.contains_key(path) && rng.next_below(2) == 0 {
                found.remove(path);
            }
        }
        let mut directories = state.directories.clone();
        directories.retain(|path, durable| {
            let survives = *durable || rng.next_below(2) == 0;
            found.retain(|file, _| survives || file.parent() != Some(path));
            *durable = true;
            survives
        });
        let files =
            found.into_iter().map(|(path, file)| (path, file.lock().after_power_cut(&mut rng)));
        let files: BTreeMap<PathBuf, SharedFileContent> = files.collect();
        let survived =
            SimState { durable: files.clone(), files, directories, ..SimState::default() };
        Self { state: Arc::new(Mutex::new(survived)) }
    }

    /// Returns a disk with the same files, all of them durable.
    pub fn durable_copy(&self) -> Self {
        let state = self.state.lock();
        let settled = |file: &SharedFileContent| {
            let visible = file.lock().visible.clone();
            Arc::new(Mutex::new(SimFileContent {
                durable: visible.clone(),
                visible,
                pending: Vec::new(),
            }))
        };
        let files: BTreeMap<PathBuf, SharedFileContent> =
            state.files.iter().map(|(path, file)| (path.clone(), settled(file))).collect();
        let directories = state.directories.keys().map(|path| (path.clone(), true)).collect();
        let copied = SimState { durable: files.clone(), files, directories, ..SimState::default() };
        Self { state: Arc::new(Mutex::new(copied)) }
    }

    /// Returns the bytes of a file, or `None` if there is no such file.
    pub fn file_bytes(&self, path: &Path) -> Option<Vec<u8>> {
        Some(self.state.lock().files.get(path)?.lock().visible.clone())
    }

    /// Returns all files as a reader sees them.
    pub fn files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let state = self.state.lock();
        state.files.iter().map(|(path, file)| (path.clone(), file.lock().visible.clone())).collect()
    }

    /// Sets the bytes of a file, durably.
    pub fn set_file_bytes(&self, path: &Path, bytes: &[u8]) {
        let content = SimFileContent {
            visible: bytes.to_vec(),
            durable: bytes.to_vec(),
            pending: Vec::new(),
        };
        let file = Arc::new(Mutex::new(content));
        let mut state = self.state.lock();
        state.files.insert(path.to_owned(), file.clone());
        state.durable.insert(path.to_owned(), file);
    }

    fn begin_call(&self, call: DiskCall) -> io::Result<MutexGuard<'_, SimState>> {
        let mut state = self.state.lock();
        state.calls += 1;
        if state.planned_fault.is_some_and(|(at, _)| state.calls >= at) {
            state.active_fault =
                state.planned_fault.take().map(|(_, fault)| fault).or(state.active_fault);
        }
        match state.active_fault {
            Some(DiskFault::PowerCut) => Err(io::Error::other("the power is off")),
            Some(DiskFault::Fails(failing, kind)) if failing == call => Err(kind.into()),
            Some(DiskFault::FailsOnce(failing, kind)) if failing == call => {
                state.active_fault = None;
                Err(kind.into())
            }
            _ => Ok(state),
        }
    }
}

impl SimFileContent {
    fn apply_change(&mut self, change: FileChange) {
        apply_to_bytes(&mut self.visible, &change);
        self.pending.push(change);
    }

    fn sync_pending(&mut self) {
        for change in std::mem::take(&mut self.pending) {
            apply_to_bytes(&mut self.durable, &change);
        }
    }

    /// Returns the file as the device has it: the durable bytes, and some sectors of some pending changes.
    fn after_power_cut(&self, rng: &mut SplitMix64) -> SharedFileContent {
        let mut left = self.durable.clone();
        for change in &self.pending {
            match (rng.next_below(3), change) {
                (0, _) => {}
                (1, FileChange::Write(offset, bytes)) => write_torn(&mut left, *offset, bytes, rng),
                _ => apply_to_bytes(&mut left, change),
            }
        }
        Arc::new(Mutex::new(SimFileContent {
            visible: left.clone(),
            durable: left,
            pending: Vec::new(),
        }))
    }
}

fn apply_to_bytes(bytes: &mut Vec<u8>, change: &FileChange) {
    match change {
        FileChange::Cut(length) => bytes.resize(usize::try_from(*length).unwrap_or_default(), 0),
        FileChange::Write(offset, written) => {
            let start = usize::try_from(*offset).unwrap_or_default();
            let end = start + written.len();
            if bytes.len() < end {
                bytes.resize(end, 0);
            }
            if let Some(place) = bytes.get_mut(start..end) {
                place.copy_from_slice(written);
            }
        }
    }
}

/// Writes only some of the sectors.
fn write_torn(bytes: &mut Vec<u8>, offset: u64, written: &[u8], rng: &mut SplitMix64) {
    let mut at = offset;
    for sector in written.chunks(SECTOR_BYTES) {
        if rng.next_below(2) == 0 {
            apply_to_bytes(bytes, &FileChange::Write(at, sector.to_vec()));
        }
        at += u64::try_from(sector.len()).unwrap_or_default();
    }
}

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    node: SharedFileContent,
}

impl FileSystem for SimDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.state.lock().directories.entry(path.to_owned()).or_insert(false);
        Ok(())
    }

    fn list_files(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let state = self.state.lock();
        let inside = state.files.keys().filter(|path| path.parent() == Some(directory));
        Ok(inside.cloned().collect())
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.begin_call(DiskCall::Other)?;
        if state.files.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let node = SharedFileContent::default();
        state.files.insert(path.to_owned(), node.clone());
        Ok(Arc::new(SimFile { disk: self.clone(), node }))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let node = self.state.lock().files.get(path).cloned();
        let node = node.ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(SimFile { disk: self.clone(), node }))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let removed = self.begin_call(DiskCall::Other)?.files.remove(path);
        removed.map(drop).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn sync_dir(&self, directory: &Path) -> io::Result<()> {
        let mut state = self.begin_call(DiskCall::Other)?;
        let inside = |path: &PathBuf| path.parent() == Some(directory);
        let now: Vec<_> = state
            .files
            .iter()
            .filter(|(p, _)| inside(p))
            .map(|(p, n)| (p.clone(), n.clone()))
            .collect();
        state.durable.retain(|path, _| !inside(path));
        state.durable.extend(now);
        let directories = state.directories.iter_mut().filter(|(path, _)| inside(path));
        for (_, durable) in directories {
            *durable = true;
        }
        Ok(())
    }
}

impl DiskFile for SimFile {
    fn length(&self) -> io::Result<u64> {
        Ok(u64::try_from(self.node.lock().visible.len()).unwrap_or_default())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let content = self.node.lock();
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        let found = content.visible.get(start..start.saturating_add(buffer.len()));
        buffer.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let cut = matches!(self.disk.state.lock().planned_fault, Some((_, DiskFault::PowerCut)));
        let called = self.disk.begin_call(DiskCall::Write).map(drop);
        // If the power fails during a write, all or a part of it may still reach the device.
        if called.is_ok() || cut {
            self.node.lock().apply_change(FileChange::Write(offset, bytes.to_vec()));
        }
        called
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        drop(self.disk.begin_call(DiskCall::Other)?);
        self.node.lock().apply_change(FileChange::Cut(length));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let called = self.disk.begin_call(DiskCall::Sync).map(drop);
        let is_off = self.disk.state.lock().active_fault == Some(DiskFault::PowerCut);
        match called {
            Ok(()) if injected_bug!(SkipSync) => {}
            Ok(()) => self.node.lock().sync_pending(),
            // Linux takes the pages of a failed sync for written. No later sync writes them.
            Err(_) if !is_off => self.node.lock().pending.clear(),
            Err(_) => {}
        }
        called
    }
}
