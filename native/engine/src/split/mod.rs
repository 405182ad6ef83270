//! Splits a component into code and initial state, so that the compiled code can be reused.
//!
//! Two versions of a JavaScript or Python component contain the same interpreter, and differ only in their
//! initial memory and globals. Winch has no per-function cache, so these move into a core module of their
//! own, which the rest of the component imports. The rest is then byte-identical across versions.
//!
//! Both parts are validated and compiled like any other WebAssembly, so the sandbox does not depend on this
//! transformation being correct.

mod artifact;
mod state;

use wasm_encoder::reencode::{self, Reencode, ReencodeComponent};
use wasm_encoder::{
    Component, ComponentImportSection, ComponentSectionId, ComponentTypeRef, CoreTypeSection,
    InstanceSection, ModuleArg, RawSection,
};
use wasmparser::{Instance, Parser, Payload, TypeRef};

use crate::sections::{bytes_in, raw, renumberable_sections_of};

pub use artifact::append_state;
pub(crate) use artifact::read_state;
use state::State;

/// The name under which the code imports the state.
pub(crate) const STATE_IMPORT: &str = "wasmfn-state";

/// The two parts of a component.
pub struct SplitComponent {
    /// A component that imports `state`.
    pub code: Vec<u8>,
    /// A core module with the memories, data segments and globals.
    pub state: Vec<u8>,
}

/// `None` when the component has a structure that is not supported here; it is then compiled whole.
#[must_use]
pub fn split_component(component: &[u8]) -> Option<SplitComponent> {
    let mut state = State::new(largest_memory_import(component)?);
    let sections = renumberable_sections_of(component)?;
    let instantiated = instantiated_modules(&sections)?;
    // `None` = the module is unchanged.
    let mut modules = Vec::new();
    for section in &sections {
        if let Payload::ModuleSection {
            unchecked_range, ..
        } = section
        {
            let module = bytes_in(component, unchecked_range)?;
            // Several instances of a module must not share their state.
            let uses = instantiated.iter().filter(|&&index| index == modules.len());
            let is_single = uses.count() == 1;
            modules.push(is_single.then(|| state.extract(module)).flatten());
        }
    }
    if !state.has_memory() {
        return None;
    }

    let mut code = Component::new();
    let mut types = CoreTypeSection::new();
    types.ty().module(state.module_type());
    let mut imports = ComponentImportSection::new();
    imports.import(STATE_IMPORT, ComponentTypeRef::Module(0));
    let mut instances = InstanceSection::new();
    instances.instantiate(0, Vec::<(&str, ModuleArg)>::new());
    code.section(&types).section(&imports).section(&instances);
    let mut rewriter = Rewriter {
        is_rewritten: modules.iter().map(Option::is_some).collect(),
    };
    let mut modules = modules.iter();
    for section in sections {
        match section {
            Payload::ModuleSection {
                unchecked_range, ..
            } => {
                let original = bytes_in(component, &unchecked_range)?;
                code.section(&RawSection {
                    id: ComponentSectionId::CoreModule.into(),
                    data: modules.next()?.as_deref().unwrap_or(original),
                });
            }
            // These refer to core modules or core instances by index.
            Payload::InstanceSection(_)
            | Payload::ComponentAliasSection(_)
            | Payload::ComponentInstanceSection(_)
            | Payload::ComponentExportSection(_) => rewriter
                .parse_component_payload(&mut code, section, component)
                .ok()?,
            // They have no effect, and may differ between versions.
            Payload::CustomSection(_) => {}
            _ => {
                code.section(&raw(component, &section)?);
            }
        }
    }
    Some(SplitComponent {
        code: code.finish(),
        state: state.into_module(),
    })
}

/// The largest minimum size, in pages, that any module demands of an imported memory. `None` when a module
/// already imports [`STATE_IMPORT`].
fn largest_memory_import(component: &[u8]) -> Option<u64> {
    let mut pages = 0;
    for payload in Parser::new(0).parse_all(component) {
        let Payload::ImportSection(section) = payload.ok()? else {
            continue;
        };
        for import in section.into_imports() {
            let import = import.ok()?;
            if import.module == STATE_IMPORT {
                return None;
            }
            if let TypeRef::Memory(memory) = import.ty {
                pages = pages.max(memory.initial);
            }
        }
    }
    Some(pages)
}

/// The module index of every core instantiation.
fn instantiated_modules(sections: &[Payload<'_>]) -> Option<Vec<usize>> {
    let mut modules = Vec::new();
    for section in sections {
        let Payload::InstanceSection(instances) = section else {
            continue;
        };
        for instance in instances.clone() {
            if let Instance::Instantiate { module_index, .. } = instance.ok()? {
                modules.push(module_index as usize);
            }
        }
    }
    Some(modules)
}

/// The state becomes core module 0 and core instance 0, so every other index moves up by one.
struct Rewriter {
    /// By original module index: whether the module now imports from the state.
    is_rewritten: Vec<bool>,
}

impl Reencode for Rewriter {
    type Error = std::convert::Infallible;
}

impl ReencodeComponent for Rewriter {
    fn module_index(&mut self, index: u32) -> u32 {
        index.saturating_add(1)
    }

    fn instance_index(&mut self, index: u32) -> u32 {
        index.saturating_add(1)
    }

    fn parse_instance(
        &mut self,
        instances: &mut InstanceSection,
        instance: Instance<'_>,
    ) -> Result<(), reencode::Error> {
        let Instance::Instantiate { module_index, args } = &instance else {
            return reencode::component_utils::parse_instance(self, instances, instance);
        };
        let mut arguments: Vec<_> = args
            .iter()
            .map(|arg| {
                (
                    arg.name,
                    ModuleArg::Instance(self.instance_index(arg.index)),
                )
            })
            .collect();
        if self.is_rewritten.get(*module_index as usize) == Some(&true) {
            arguments.push((STATE_IMPORT, ModuleArg::Instance(0)));
        }
        instances.instantiate(self.module_index(*module_index), arguments);
        Ok(())
    }
}
