//! Lifts a component's result without charging it to the run.

use host::unmetered;
use wasmtime::Result;
// What wasmtime's derive macros expand to. They have no form for a transparent wrapper.
use wasmtime::component::__internal::{CanonicalAbiInfo, InstanceType, InterfaceType, LiftContext};
use wasmtime::component::{ComponentType, Lift};

/// A `T` that is copied out of the guest without being charged. The response has a limit of its
/// own, and a guest that has filled its memory must still be able to return one.
pub(crate) struct Unmetered<T>(pub(crate) T);

// SAFETY: the representation and the type check are those of `T`.
unsafe impl<T: ComponentType> ComponentType for Unmetered<T> {
    type Lower = T::Lower;
    const ABI: CanonicalAbiInfo = T::ABI;

    fn typecheck(ty: &InterfaceType, types: &InstanceType<'_>) -> Result<()> {
        T::typecheck(ty, types)
    }
}

// SAFETY: `T` does the lifting.
unsafe impl<T: Lift> Lift for Unmetered<T> {
    fn linear_lift_from_flat(
        cx: &mut LiftContext<'_>,
        ty: InterfaceType,
        src: &Self::Lower,
    ) -> Result<Self> {
        unmetered(|| T::linear_lift_from_flat(cx, ty, src)).map(Self)
    }

    fn linear_lift_from_memory(
        cx: &mut LiftContext<'_>,
        ty: InterfaceType,
        bytes: &[u8],
    ) -> Result<Self> {
        unmetered(|| T::linear_lift_from_memory(cx, ty, bytes)).map(Self)
    }
}
