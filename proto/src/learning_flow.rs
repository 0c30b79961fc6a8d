//! The words for the flow of one domain's counts and model to another. The command line and the console share them.

use crate::v1::LearningFlow;

impl LearningFlow {
    /// Says whether anything flows, and otherwise why not.
    pub fn describe_state(&self) -> String {
        let Self { from, to, barring_packs, .. } = self;
        match self.state.as_str() {
            "on" if self.serves_model => format!("shared, and {to} serves the model of {from}"),
            "on" => "shared".into(),
            "off" => format!("not shared, because {from} has turned sharing off"),
            "refused" => format!("not shared, because {to} refuses it"),
            "not_upgraded" => "not shared until the upgrade is finalized".into(),
            _ => match barring_packs.as_slice() {
                [] => format!("not shared, because {from} has no pack"),
                [pack] => format!("not shared, because the pack {pack} does not reach {to}"),
                [pack, more @ ..] => {
                    format!(
                        "not shared, because {pack} and {} more packs don't reach {to}",
                        more.len()
                    )
                }
            },
        }
    }
}
