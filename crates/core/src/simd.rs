//! Runs a computation in code compiled for the widest registers of the processor.
//!
//! The results do not depend on the register width. The computation consists of plain operations in a fixed order.
//! The compiler may do them for several values at once, but may neither fuse nor reorder them.
#![allow(unsafe_code, reason = "code for wider registers is called where the processor has them")]

/// A computation whose `run` is inlined into a function compiled for wider registers.
pub trait SimdKernel {
    /// The result of the computation.
    type Output;
    /// Runs the computation. Mark it `#[inline(always)]`, or it is compiled for the narrowest registers.
    fn run(self) -> Self::Output;
}

/// Runs `kernel` with the widest registers that the processor has.
pub fn dispatch<W: SimdKernel>(kernel: W) -> W::Output {
    #[cfg(target_arch = "x86_64")]
    {
        if std::is_x86_feature_detected!("avx512f") && std::is_x86_feature_detected!("avx512dq") {
            // SAFETY: the check above found the processor features that the function is compiled for.
            return unsafe { run_avx512(kernel) };
        }
        if std::is_x86_feature_detected!("avx2") {
            // SAFETY: as above.
            return unsafe { run_avx2(kernel) };
        }
    }
    kernel.run()
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx512f,avx512dq")]
fn run_avx512<W: SimdKernel>(kernel: W) -> W::Output {
    kernel.run()
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
fn run_avx2<W: SimdKernel>(kernel: W) -> W::Output {
    kernel.run()
}
