//! A disk whose power can be cut: ext4 on a loop device that a file backs.
//!
//! Data that the file system has handed to the device is in the file. Data that it still holds in memory is not. So a
//! copy of the file, taken while the writers are halted, is what a power cut would leave.

use std::path::{Path, PathBuf};

use crate::ChaosError;
use crate::system::run_program;

/// A mounted disk.
#[derive(Debug)]
pub struct LoopDisk {
    folder: PathBuf,
    image: PathBuf,
    device: String,
    cuts: u32,
}

impl LoopDisk {
    /// Makes a disk of `mebibytes` in `folder` and mounts it at `folder/mounted`.
    ///
    /// # Errors
    /// [`ChaosError::NoDisk`] without root, loop devices or room.
    pub fn new(folder: &Path, mebibytes: u32) -> Result<Self, ChaosError> {
        Self::create(folder, mebibytes).map_err(|why| ChaosError::NoDisk(Box::new(why)))
    }

    fn create(folder: &Path, mebibytes: u32) -> Result<Self, ChaosError> {
        let image = folder.join("disk-0");
        let file = std::fs::File::create(&image)?;
        file.set_len(u64::from(mebibytes) << 20)?;
        let text = image.display().to_string();
        run_program("mkfs.ext4", &["-q", "-F", &text])?;
        std::fs::create_dir_all(folder.join("mounted"))?;
        let mut disk = Self { folder: folder.to_owned(), image, device: String::new(), cuts: 0 };
        disk.mount()?;
        Ok(disk)
    }

    /// Returns the folder where the disk is mounted.
    pub fn mount_point(&self) -> PathBuf {
        self.folder.join("mounted")
    }

    fn mount(&mut self) -> Result<(), ChaosError> {
        self.device = run_program("losetup", &["-f", "--show", &self.image.display().to_string()])?;
        let path = self.mount_point().display().to_string();
        run_program("mount", &["-o", "commit=5", &self.device, &path]).map(drop)
    }

    fn unmount(&mut self) -> Result<(), ChaosError> {
        let path = self.mount_point().display().to_string();
        run_program("umount", &[&path])?;
        let device = std::mem::take(&mut self.device);
        run_program("losetup", &["-d", &device]).map(drop)
    }

    /// Copies the file as a power cut at this moment would leave it. The writers must be halted.
    ///
    /// # Errors
    /// [`ChaosError`] if the copy fails.
    pub fn capture_power_cut(&mut self) -> Result<PowerCutImage, ChaosError> {
        self.cuts += 1;
        let image = self.folder.join(format!("disk-{}", self.cuts));
        let from = self.image.display().to_string();
        let to = image.display().to_string();
        run_program("cp", &["--sparse=always", &from, &to])?;
        Ok(PowerCutImage { image })
    }

    /// Continues with the copy. The writers must have ended.
    ///
    /// # Errors
    /// [`ChaosError`], also if the file system no longer mounts.
    pub fn restore(&mut self, cut: PowerCutImage) -> Result<(), ChaosError> {
        self.unmount()?;
        std::fs::remove_file(&self.image)?;
        self.image = cut.image;
        self.mount()
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        if !self.device.is_empty() {
            // A disk that can't be unmounted is left for the operator. `drop` can't return the error.
            let _ = self.unmount();
        }
    }
}

/// The file as a power cut left it.
#[derive(Debug)]
pub struct PowerCutImage {
    image: PathBuf,
}
