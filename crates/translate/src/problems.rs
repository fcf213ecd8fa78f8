//! Collects the mistakes in one object while its fields are read.

use std::fmt;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use ironlb_model::{Issue, IssueReason, ObjectRef, Selector};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use crate::quote::quoted;
use crate::{address, selector};

pub(crate) struct Problems {
    object: ObjectRef,
    pub(crate) issues: Vec<Issue>,
}

impl Problems {
    pub(crate) fn of(object: ObjectRef) -> Self {
        Self { object, issues: Vec::new() }
    }

    pub(crate) fn add(&mut self, field: &str, reason: IssueReason, message: String) {
        self.issues.push(Issue { object: self.object.clone(), field: field.to_owned(), reason, message });
    }

    pub(crate) fn report_invalid(&mut self, field: &str, message: String) {
        self.add(field, IssueReason::InvalidField, message);
    }

    /// Adds an issue if both spellings of a field are set with different values.
    pub(crate) fn compare_spellings<T: PartialEq + fmt::Display>(
        &mut self,
        field: &str,
        new: Option<&T>,
        old_field: &str,
        old: Option<&T>,
    ) {
        if let (Some(new), Some(old)) = (new, old)
            && new != old
        {
            let message = format!(
                "the value {} overrides {} in the v1alpha1 field {old_field}: remove {old_field}",
                quoted(&new.to_string()),
                quoted(&old.to_string())
            );
            self.add(field, IssueReason::SpellingsDisagree, message);
        }
    }

    /// Reads a number within bounds. `instead` says what ironlb uses if the number is not valid.
    pub(crate) fn read_number<T>(
        &mut self,
        field: &str,
        given: Option<i64>,
        bounds: RangeInclusive<T>,
        instead: &str,
    ) -> Option<T>
    where
        T: TryFrom<i64> + PartialOrd + fmt::Display,
    {
        let given = given?;
        let read = T::try_from(given).ok().filter(|number| bounds.contains(number));
        if read.is_none() {
            let (least, most) = bounds.into_inner();
            self.report_invalid(
                field,
                format!("{given} is outside the range {least} to {most}; until this is corrected, {instead}"),
            );
        }
        read
    }

    /// Reads an address. An empty text is treated as absent.
    pub(crate) fn read_address(&mut self, field: &str, given: Option<&str>, instead: &str) -> Option<IpAddr> {
        let text = non_blank(given)?;
        address::parse_address(text)
            .inspect_err(|problem| self.report_invalid(field, format!("{problem}; until this is corrected, {instead}")))
            .ok()
    }

    /// Reads a selector. A selector that cannot be read selects nothing.
    pub(crate) fn read_selector(&mut self, field: &str, given: Option<&LabelSelector>) -> Option<Selector> {
        given.map(|given| {
            self.report_impossible_label(field, given);
            selector::read(given).unwrap_or_else(|message| {
                self.report_invalid(field, format!("{message}; until this is corrected, the selector matches nothing"));
                Selector::never()
            })
        })
    }

    /// Only a warning, because such a selector still has a meaning.
    pub(crate) fn report_impossible_label(&mut self, field: &str, given: &LabelSelector) {
        if let Err(problem) = selector::check_syntax(given) {
            let rule = "write one key and one value, with letters, digits, '-', '_' and '.'";
            self.add(field, IssueReason::Ignored, format!("{problem}, so no object has this label: {rule}"));
        }
    }

    /// Reads a timer within bounds in seconds.
    pub(crate) fn read_seconds(
        &mut self,
        field: &str,
        given: Option<&str>,
        bounds: RangeInclusive<u64>,
        default: Duration,
    ) -> Duration {
        let Some(text) = non_blank(given) else { return default };
        if let Some(seconds) = parse_seconds(text)
            && bounds.contains(&seconds)
        {
            return Duration::from_secs(seconds);
        }

        let (least, most) = bounds.into_inner();
        let message = format!(
            "{} is not a whole number of seconds from {least} to {most}, such as \"90\" or \"1m30s\"; until this is \
             corrected, ironlb uses {}",
            quoted(text),
            default.as_secs()
        );
        self.report_invalid(field, message);
        default
    }

    /// Adds an issue if the user set a field that has no effect.
    pub(crate) fn report_no_effect(&mut self, field: &str, is_set: bool, why: &str) {
        if is_set {
            self.add(field, IssueReason::Ignored, format!("this setting has no effect: {why}"));
        }
    }
}

/// Reads whole seconds: a number as in OpenELB, or a duration such as `1m30s` as in MetalLB.
pub(crate) fn parse_seconds(text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| {
        let duration = text.parse::<SignedDuration>().and_then(Duration::try_from).ok()?;
        (duration.subsec_nanos() == 0).then_some(duration.as_secs())
    })
}

/// The trimmed text. A blank text is treated as absent.
pub(crate) fn non_blank(text: Option<&str>) -> Option<&str> {
    text.map(str::trim).filter(|text| !text.is_empty())
}
