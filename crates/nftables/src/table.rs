//! The content of a table, and the netlink messages that turn one content into another.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::IpFamily;
use netlink_packet_core::{DefaultNla, Emitable as _, NLA_F_NESTED};
use netlink_packet_netfilter::nftables::{
    ChainAttribute, ChainMessage, DataAttribute, Hook, HookNumber, InetHookNumber, ListAttribute,
    NfTablesMessage as Message, RuleAttribute, RuleMessage, SetAttribute, SetDescription, SetElementAttribute,
    SetElementFlags, SetElementList, SetElementMessage, SetFlags, SetMessage,
};
use nix::libc;
use smallvec::SmallVec;

use crate::rule::{Field, Object, Rule, family_number, goto, number, octets, text};

pub(crate) const TCP: u8 = 6;

/// The attribute with the content of an object (`NFTA_OBJ_DATA`).
pub(crate) const OBJECT_DATA: u16 = 4;

const NFTA_OBJ_TABLE: u16 = 1;
const NFTA_OBJ_NAME: u16 = 2;
const NFTA_OBJ_TYPE: u16 = 3;
const NFTA_CT_TIMEOUT_L3PROTO: u16 = 1;
const NFTA_CT_TIMEOUT_L4PROTO: u16 = 2;
const NFTA_CT_TIMEOUT_DATA: u16 = 3;
const CTA_TIMEOUT_TCP_SYN_SENT: u16 = 1;

/// A netlink attribute has at most 64 KiB, and an element has less than 256 bytes.
const ELEMENTS_IN_MESSAGE: usize = 250;

/// The size of a set that rules fill. Chosen: the default of `nft`.
const DYNAMIC_SIZE: u32 = 65_535;

/// The content of one nftables table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    pub(crate) family: IpFamily,
    pub(crate) objects: Vec<Object>,
    sets: BTreeMap<String, Set>,
    chains: BTreeMap<String, Chain>,
}

/// The name of a set or a chain determines all but its elements or rules.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Set {
    key: Vec<Field>,
    kind: SetKind,
    /// Sorted.
    elements: Vec<Element>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SetKind {
    Plain,
    /// Each element names a chain.
    Verdicts,
    /// Each element has an address and a port.
    Destinations,
    /// The elements are in turn the first address of a range, and the first address after it.
    Ranges,
    /// Rules add the elements, which expire after this time.
    Dynamic(Duration),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Element {
    pub(crate) key: SmallVec<u8, 16>,
    pub(crate) value: Option<Value>,
}

/// What a map has for a key. Both kinds are pointers, because most of the many elements have no value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Value {
    Chain(Arc<str>),
    Destination(Box<SocketAddr>),
}

impl Value {
    fn encode(&self) -> DataAttribute {
        match self {
            Self::Chain(chain) => goto(chain),
            Self::Destination(to) => {
                DataAttribute::Value(Element::of(&[&octets(to.ip()), &to.port().to_be_bytes()]).key.to_vec())
            }
        }
    }
}

impl Element {
    /// Pads each part to a multiple of four bytes, as in the registers.
    pub(crate) fn of(parts: &[&[u8]]) -> Self {
        let mut key = SmallVec::new();
        for part in parts {
            key.extend(*part);
            key.resize(key.len().next_multiple_of(4), 0);
        }
        Self { key, value: None }
    }
}

/// The type, the hook and the priority of a base chain.
pub(crate) type Base = (&'static str, InetHookNumber, i32);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Chain {
    base: Option<Base>,
    rules: Vec<Rule>,
}

impl Table {
    pub(crate) fn new(family: IpFamily) -> Self {
        Self { family, objects: Vec::new(), sets: BTreeMap::new(), chains: BTreeMap::new() }
    }

    pub(crate) fn add_set(
        &mut self,
        name: &str,
        key: &[Field],
        kind: SetKind,
        elements: impl IntoIterator<Item = Element>,
    ) {
        let mut elements: Vec<Element> = elements.into_iter().collect();
        elements.sort();
        elements.dedup();
        self.sets.insert(name.into(), Set { key: key.into(), kind, elements });
    }

    pub(crate) fn add_chain(&mut self, name: &str, base: Option<Base>, rules: impl IntoIterator<Item = Rule>) {
        self.chains.insert(name.into(), Chain { base, rules: rules.into_iter().collect() });
    }

    /// Passes the messages that change `old` into this content to `send`. Whatever a rule or an element refers to is
    /// added before it, and deleted after it.
    pub(crate) fn send_changes(&self, old: &Self, table: &str, send: &mut impl FnMut(Message)) {
        let has_new_rules = self.chains != old.chains;
        if has_new_rules {
            // Without a chain, this message deletes all rules of the table.
            send(Message::DeleteRule(RuleMessage { attributes: vec![RuleAttribute::Table(table.into())] }));
        }

        for object in self.objects.iter().filter(|object| !old.objects.contains(object)) {
            send(Message::NewObject([object_name(table, *object), vec![object_data(*object, self.family)]].concat()));
        }
        for (name, chain) in self.chains.iter().filter(|(name, _)| !old.chains.contains_key(*name)) {
            send(Message::NewChain(chain_message(table, name, chain.base)));
        }
        self.send_set_changes(old, table, send);

        if has_new_rules {
            for (name, chain) in &self.chains {
                for rule in &chain.rules {
                    send(Message::NewRule(rule_message(table, name, rule)));
                }
            }
        }

        for name in old.sets.keys().filter(|name| !self.sets.contains_key(*name)) {
            send(Message::DeleteSet(set_message(table, name, Vec::new())));
        }
        for name in old.chains.keys().filter(|name| !self.chains.contains_key(*name)) {
            send(Message::DeleteChain(chain_message(table, name, None)));
        }
    }

    /// Creates the new sets, and updates the elements of the others.
    fn send_set_changes(&self, old: &Self, table: &str, send: &mut impl FnMut(Message)) {
        for ((name, set), id) in self.sets.iter().zip(1..) {
            let old_set = old.sets.get(name);
            if old_set == Some(set) {
                continue;
            }

            match old_set {
                Some(old_set) => old_set.delete_elements(set, table, name, send),
                None => send(Message::NewSet(set_message(table, name, set.definition(self.family, id)))),
            }
            set.add_elements(old_set, table, name, send);
        }
    }
}

impl Set {
    fn definition(&self, family: IpFamily, id: u32) -> Vec<SetAttribute> {
        let mut attributes = vec![
            SetAttribute::Id(id),
            SetAttribute::KeyType(data_type(&self.key, family)),
            SetAttribute::KeyLen(data_length(&self.key, family)),
        ];
        if self.key == [Field::InInterface] {
            // Tells `nft list` that the key has the byte order of the host (`NFTNL_UDATA_SET_KEYBYTEORDER`).
            attributes.push(SetAttribute::UserData([&[0, 4][..], &1_u32.to_ne_bytes()].concat()));
        }

        match self.kind {
            SetKind::Plain => {}
            SetKind::Verdicts => {
                attributes.extend([SetAttribute::Flags(SetFlags::Map), SetAttribute::DataType(libc::NFT_DATA_VERDICT)]);
            }
            SetKind::Destinations => attributes.extend([
                SetAttribute::Flags(SetFlags::Map),
                SetAttribute::DataType(data_type(&[Field::Destination, Field::Port], family)),
                SetAttribute::DataLen(data_length(&[Field::Destination, Field::Port], family)),
            ]),
            SetKind::Ranges => attributes.push(SetAttribute::Flags(SetFlags::Interval)),
            SetKind::Dynamic(timeout) => attributes.extend([
                SetAttribute::Flags(SetFlags::Timeout | SetFlags::Eval),
                SetAttribute::Timeout(timeout.as_secs() * 1000),
                SetAttribute::Description(vec![SetDescription::Size(DYNAMIC_SIZE)]),
            ]),
        }
        attributes
    }

    /// Deletes the elements that `new` lacks.
    fn delete_elements(&self, new: &Self, table: &str, name: &str, send: &mut impl FnMut(Message)) {
        for chunk in self.difference(&new.elements).chunks(ELEMENTS_IN_MESSAGE) {
            let elements = chunk.iter().map(|(index, element)| self.encode_element(*index, &element.key, None));
            send(Message::DeleteSetElement(elements_message(table, name, elements.collect())));
        }
    }

    /// Adds the elements that `old` lacks.
    fn add_elements(&self, old: Option<&Self>, table: &str, name: &str, send: &mut impl FnMut(Message)) {
        let old_elements = old.map_or_default(|old| old.elements.as_slice());
        for chunk in self.difference(old_elements).chunks(ELEMENTS_IN_MESSAGE) {
            let elements =
                chunk.iter().map(|(index, Element { key, value })| self.encode_element(*index, key, value.as_ref()));
            send(Message::NewSetElement(elements_message(table, name, elements.collect())));
        }
    }

    /// The elements that `others` lacks, each with its index. For ranges these are all elements, because each depends
    /// on its neighbors.
    fn difference(&self, others: &[Element]) -> Vec<(usize, &Element)> {
        // Both lists are sorted, so one pass over both replaces a search for each element.
        let mut others = others.iter().peekable();
        let mut missing = Vec::new();
        for (index, element) in self.elements.iter().enumerate() {
            while others.peek().is_some_and(|other| *other < element) {
                others.next();
            }
            let equal = others.next_if_eq(&element);
            if equal.is_none() || self.kind == SetKind::Ranges {
                missing.push((index, element));
            }
        }
        missing
    }

    fn encode_element(&self, index: usize, key: &[u8], value: Option<&Value>) -> ListAttribute<SetElementAttribute> {
        let mut attributes = vec![SetElementAttribute::Key(DataAttribute::Value(key.to_vec()))];
        if let Some(value) = value {
            attributes.push(SetElementAttribute::Data(value.encode()));
        }
        if self.kind == SetKind::Ranges && index % 2 == 1 {
            attributes.push(SetElementAttribute::Flags(SetElementFlags::IntervalEnd));
        }
        ListAttribute::Element(attributes)
    }
}

/// Only `nft list` reads the type. It has six bits for each field (`datatype.h` of nftables).
fn data_type(fields: &[Field], family: IpFamily) -> u32 {
    let mut data_type = 0;
    for field in fields {
        let field_type = match field {
            Field::InInterface | Field::OutInterface => 20,
            Field::Protocol => 12,
            Field::Port | Field::SourcePort | Field::CtPort => 13,
            _ => family.choose(7, 8),
        };
        data_type = data_type << 6 | field_type;
    }
    data_type
}

fn data_length(fields: &[Field], family: IpFamily) -> u32 {
    fields.iter().map(|field| field.length(family).next_multiple_of(4)).sum()
}

/// Without a list of elements, a message applies to all of them.
pub(crate) fn whole_set(table: &str, set: &str) -> SetElementMessage {
    SetElementMessage { attributes: vec![SetElementList::Table(table.into()), SetElementList::Set(set.into())] }
}

/// The elements in a message of the kernel, without their values.
pub(crate) fn listed_elements(message: SetElementMessage) -> Vec<Element> {
    let mut elements = Vec::new();
    for list in message.attributes {
        let SetElementList::Elements(list) = list else { continue };
        for element in list {
            let ListAttribute::Element(attributes) = element else { continue };
            for attribute in attributes {
                if let SetElementAttribute::Key(DataAttribute::Value(key)) = attribute {
                    elements.push(Element::of(&[&key]));
                }
            }
        }
    }
    elements
}

fn elements_message(table: &str, set: &str, elements: Vec<ListAttribute<SetElementAttribute>>) -> SetElementMessage {
    let elements = SetElementList::Elements(elements);
    let attributes = vec![SetElementList::Table(table.into()), SetElementList::Set(set.into()), elements];
    SetElementMessage { attributes }
}

fn rule_message(table: &str, chain: &str, rule: &Rule) -> RuleMessage {
    let expressions = RuleAttribute::Expressions(rule.expressions.iter().cloned().map(Into::into).collect());
    let attributes = vec![RuleAttribute::Table(table.into()), RuleAttribute::Chain(chain.into()), expressions];
    RuleMessage { attributes }
}

fn set_message(table: &str, name: &str, mut attributes: Vec<SetAttribute>) -> SetMessage {
    attributes.extend([SetAttribute::Table(table.into()), SetAttribute::Name(name.into())]);
    SetMessage { attributes }
}

fn chain_message(table: &str, name: &str, base: Option<Base>) -> ChainMessage {
    let mut attributes = vec![ChainAttribute::Table(table.into()), ChainAttribute::Name(name.into())];
    if let Some((kind, hook, priority)) = base {
        let hook = vec![Hook::Number(HookNumber::Inet(hook)), Hook::Priority(priority.cast_unsigned())];
        attributes.extend([ChainAttribute::Type(kind.into()), ChainAttribute::Hook(hook)]);
    }
    ChainMessage { attributes }
}

pub(crate) fn object_name(table_name: &str, object: Object) -> Vec<DefaultNla> {
    vec![text(NFTA_OBJ_TABLE, table_name), text(NFTA_OBJ_NAME, object.name()), number(NFTA_OBJ_TYPE, object.kind())]
}

fn object_data(object: Object, family: IpFamily) -> DefaultNla {
    let Object::SynTimeout(seconds) = object else { return nested(OBJECT_DATA, &[]) };
    let attributes = [
        DefaultNla::new(NFTA_CT_TIMEOUT_L3PROTO, vec![0, family_number(family)]),
        DefaultNla::new(NFTA_CT_TIMEOUT_L4PROTO, vec![TCP]),
        nested(NFTA_CT_TIMEOUT_DATA, &[number(CTA_TIMEOUT_TCP_SYN_SENT, seconds)]),
    ];
    nested(OBJECT_DATA, &attributes)
}

pub(crate) fn nested(kind: u16, attributes: &[DefaultNla]) -> DefaultNla {
    let mut bytes = vec![0; attributes.buffer_len()];
    attributes.emit(&mut bytes);
    DefaultNla::new(kind | NLA_F_NESTED, bytes)
}
