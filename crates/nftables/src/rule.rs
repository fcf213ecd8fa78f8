//! Builds one rule from the expressions of nftables. The numbers are from `linux/netfilter/nf_tables.h`.

use std::net::IpAddr;

use ironlb_model::{IpFamily, Prefix};
use netlink_packet_core::DefaultNla;
use netlink_packet_netfilter::nftables::{
    Bitwise, Cmp, DataAttribute, Expressions, Immediate, Lookup, Meta, MetaKey, Operator, Payload, Register, Verdict,
    VerdictAttribute,
};
use nix::libc;

const NETWORK_HEADER: u32 = 1;
const TRANSPORT_HEADER: u32 = 2;

// The attributes of the expressions that `netlink-packet-netfilter` has no types for.
const NFTA_CT_DREG: u16 = 1;
const NFTA_CT_KEY: u16 = 2;
const NFTA_CT_DIRECTION: u16 = 3;
const NFTA_CT_SREG: u16 = 4;
const NFTA_DUP_SREG_ADDR: u16 = 1;
const NFTA_DUP_SREG_DEV: u16 = 2;
const NFTA_DYNSET_SET_NAME: u16 = 1;
const NFTA_DYNSET_OP: u16 = 3;
const NFTA_DYNSET_SREG_KEY: u16 = 4;
const NFTA_NAT_TYPE: u16 = 1;
const NFTA_NAT_FAMILY: u16 = 2;
const NFTA_NAT_REG_ADDR_MIN: u16 = 3;
const NFTA_NAT_REG_PROTO_MIN: u16 = 5;
const NFTA_NG_DREG: u16 = 1;
const NFTA_NG_MODULUS: u16 = 2;
const NFTA_NG_TYPE: u16 = 3;
const NFTA_OBJREF_IMM_TYPE: u16 = 1;
const NFTA_OBJREF_IMM_NAME: u16 = 2;
const NFTA_REJECT_TYPE: u16 = 1;
const NFTA_REJECT_ICMP_CODE: u16 = 2;
const NFTA_RT_DREG: u16 = 1;
const NFTA_RT_KEY: u16 = 2;

// Values of these attributes.
const NFT_CT_STATE: u32 = 0;
const NFT_CT_DIRECTION: u32 = 1;
const NFT_CT_STATUS: u32 = 2;
const NFT_CT_MARK: u32 = 3;
const NFT_CT_PROTOCOL: u32 = 10;
const NFT_CT_PROTO_DST: u32 = 12;
const NFT_CT_DST_IP: u32 = 20;
const NFT_CT_DST_IP6: u32 = 22;
const NFT_DYNSET_OP_UPDATE: u32 = 1;
const NFT_NAT_DNAT: u32 = 1;
const NFT_NG_RANDOM: u32 = 1;
const NFT_REJECT_ICMP_UNREACH: u32 = 0;
const NFT_REJECT_TCP_RST: u32 = 1;
const NFT_RT_NEXTHOP4: u32 = 1;
const NFT_RT_NEXTHOP6: u32 = 2;

/// A value of the packet or of its conntrack entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    InInterface,
    OutInterface,
    Protocol,
    Source,
    /// The source address with this netmask.
    SourceNetwork(IpAddr),
    Destination,
    /// The neighbor to which the packet's route leads.
    NextHop,
    /// The hop limit in IPv6.
    Ttl,
    SourcePort,
    Port,
    TcpFlags,
    IcmpType,
    IcmpCode,
    Mark,
    CtMark,
    /// 0 for the original direction, 1 for a reply.
    CtDirection,
    CtState,
    CtStatus,
    CtProtocol,
    /// The destination before NAT.
    CtDestination,
    /// The destination port before NAT.
    CtPort,
}

impl Field {
    /// In bytes.
    pub(crate) fn length(self, family: IpFamily) -> u32 {
        match self {
            Self::Source | Self::SourceNetwork(_) | Self::Destination | Self::NextHop | Self::CtDestination => {
                family.choose(4, 16)
            }
            Self::InInterface | Self::OutInterface | Self::CtState | Self::CtStatus | Self::Mark | Self::CtMark => 4,
            Self::SourcePort | Self::Port | Self::CtPort => 2,
            Self::Protocol
            | Self::Ttl
            | Self::TcpFlags
            | Self::IcmpType
            | Self::IcmpCode
            | Self::CtProtocol
            | Self::CtDirection => 1,
        }
    }

    fn location(self, family: IpFamily) -> Location {
        match self {
            Self::InInterface => Location::Meta(MetaKey::Iif),
            Self::OutInterface => Location::Meta(MetaKey::Oif),
            Self::Protocol => Location::Meta(MetaKey::L4Proto),
            Self::Mark => Location::Meta(MetaKey::Mark),
            Self::NextHop => Location::Route(family.choose(NFT_RT_NEXTHOP4, NFT_RT_NEXTHOP6)),

            Self::Source | Self::SourceNetwork(_) => Location::Header(NETWORK_HEADER, family.choose(12, 8)),
            Self::Destination => Location::Header(NETWORK_HEADER, family.choose(16, 24)),
            Self::Ttl => Location::Header(NETWORK_HEADER, family.choose(8, 7)),

            Self::SourcePort | Self::IcmpType => Location::Header(TRANSPORT_HEADER, 0),
            Self::IcmpCode => Location::Header(TRANSPORT_HEADER, 1),
            Self::Port => Location::Header(TRANSPORT_HEADER, 2),
            Self::TcpFlags => Location::Header(TRANSPORT_HEADER, 13),

            Self::CtMark => Location::Conntrack(NFT_CT_MARK),
            Self::CtDirection => Location::Conntrack(NFT_CT_DIRECTION),
            Self::CtState => Location::Conntrack(NFT_CT_STATE),
            Self::CtStatus => Location::Conntrack(NFT_CT_STATUS),
            Self::CtProtocol => Location::Conntrack(NFT_CT_PROTOCOL),
            Self::CtDestination => Location::Conntrack(family.choose(NFT_CT_DST_IP, NFT_CT_DST_IP6)),
            Self::CtPort => Location::Conntrack(NFT_CT_PROTO_DST),
        }
    }
}

/// Where the kernel finds a [`Field`].
enum Location {
    Meta(MetaKey),
    /// A header of the packet, and the offset in bytes.
    Header(u32, u32),
    /// A key of the conntrack entry.
    Conntrack(u32),
    /// A key of the route.
    Route(u32),
}

/// Conditions, followed by statements.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rule {
    family: IpFamily,
    pub(crate) expressions: Vec<Expressions>,
}

impl Rule {
    pub(crate) fn new(family: IpFamily) -> Self {
        Self { family, expressions: Vec::new() }
    }

    pub(crate) fn is(self, field: Field, value: u8) -> Self {
        self.compare(field, Operator::Equal, value)
    }

    pub(crate) fn compare(self, field: Field, operator: Operator, value: u8) -> Self {
        self.load(&[field]).test(operator, vec![value])
    }

    /// Of the TCP flags in `mask`, exactly `set` are set.
    pub(crate) fn flags(self, mask: u8, set: u8) -> Self {
        self.load(&[Field::TcpFlags]).mask(Register::Reg1, vec![mask]).test(Operator::Equal, vec![set])
    }

    pub(crate) fn has(self, field: Field, bits: u32) -> Self {
        self.load(&[field]).mask(Register::Reg1, bits.to_ne_bytes().into()).test(Operator::NotEqual, vec![0; 4])
    }

    pub(crate) fn lacks(self, field: Field, bits: u32) -> Self {
        self.load(&[field]).mask(Register::Reg1, bits.to_ne_bytes().into()).test(Operator::Equal, vec![0; 4])
    }

    pub(crate) fn arrives_on(self, interface: u32) -> Self {
        self.load(&[Field::InInterface]).test(Operator::Equal, interface.to_ne_bytes().into())
    }

    pub(crate) fn in_subnet(self, address: Field, subnet: Prefix) -> Self {
        self.load(&[address])
            .mask(Register::Reg1, octets(subnet.netmask()))
            .test(Operator::Equal, octets(subnet.network()))
    }

    /// Changes only the bits of `mask`.
    pub(crate) fn mark_packet(self, mask: u32, value: u32) -> Self {
        let store = Expressions::Meta(vec![Meta::Key(MetaKey::Mark), Meta::SourceRegister(Register::Reg1)]);
        self.replace_bits(Field::Mark, mask, value).with(store)
    }

    /// Changes only the bits of `mask`.
    pub(crate) fn mark_connection(self, mask: u32, value: u32) -> Self {
        let attributes = [number(NFTA_CT_KEY, NFT_CT_MARK), number(NFTA_CT_SREG, Register::Reg1.into())];
        self.replace_bits(Field::CtMark, mask, value).with_untyped("ct", attributes)
    }

    pub(crate) fn in_set(self, key: &[Field], set: &str) -> Self {
        self.look_up(key, set, Lookup::Flags(0))
    }

    pub(crate) fn not_in_set(self, key: &[Field], set: &str) -> Self {
        self.look_up(key, set, Lookup::Flags(libc::NFT_LOOKUP_F_INV.cast_unsigned()))
    }

    /// Goes to the chain that the map has for the key.
    pub(crate) fn dispatch(self, key: &[Field], map: &str) -> Self {
        self.look_up(key, map, Lookup::DestinationRegister(Register::Verdict))
    }

    /// Adds the value to a set, or restarts its timeout. The rule ends if the set is full.
    pub(crate) fn remember(self, fields: &[Field], set: &str) -> Self {
        let attributes = [
            text(NFTA_DYNSET_SET_NAME, set),
            number(NFTA_DYNSET_OP, NFT_DYNSET_OP_UPDATE),
            number(NFTA_DYNSET_SREG_KEY, Register::Reg1.into()),
        ];
        self.load(fields).with_untyped("dynset", attributes)
    }

    pub(crate) fn notrack(self) -> Self {
        self.with_untyped("notrack", [])
    }

    pub(crate) fn port_is(self, port: u16) -> Self {
        self.load(&[Field::Port]).test(Operator::Equal, port.to_be_bytes().into())
    }

    pub(crate) fn source_port_is(self, port: u16) -> Self {
        self.load(&[Field::SourcePort]).test(Operator::Equal, port.to_be_bytes().into())
    }

    /// Applies a named counter or conntrack timeout.
    pub(crate) fn apply(self, object: Object) -> Self {
        let attributes = [number(NFTA_OBJREF_IMM_TYPE, object.kind()), text(NFTA_OBJREF_IMM_NAME, object.name())];
        self.with_untyped("objref", attributes)
    }

    /// Leaves the checksum wrong. [`Rule::send_to`] computes it again.
    pub(crate) fn set_ttl(self, ttl: u8) -> Self {
        let place = payload(NETWORK_HEADER, self.family.choose(8, 7), 1, Payload::SourceRegister(Register::Reg1));
        self.immediate(Register::Reg1, DataAttribute::Value(vec![ttl])).with(place)
    }

    /// Sends the packet to a neighbor, with a TTL that is one lower. No node creates a conntrack entry for sending it.
    pub(crate) fn send_to(self, neighbor: IpAddr, interface: u32) -> Self {
        let attributes =
            [number(NFTA_DUP_SREG_ADDR, Register::Reg1.into()), number(NFTA_DUP_SREG_DEV, Register::Reg2.into())];
        self.immediate(Register::Reg1, DataAttribute::Value(octets(neighbor)))
            .immediate(Register::Reg2, DataAttribute::Value(interface.to_ne_bytes().into()))
            .with_untyped("dup", attributes)
            .drop()
    }

    pub(crate) fn dnat(self, to: IpAddr) -> Self {
        self.immediate(Register::Reg1, DataAttribute::Value(octets(to))).translate(None)
    }

    /// Translates the destination to the address and port that the map has for the key. The rule ends if it has none.
    pub(crate) fn dnat_by_map(self, key: &[Field], map: &str) -> Self {
        let port_register = u32::from(Register::Reg32_00) + Field::Destination.length(self.family) / 4;
        self.look_up(key, map, Lookup::DestinationRegister(Register::Reg1)).translate(Some(port_register))
    }

    /// The new destination address is in the first register.
    fn translate(self, port_register: Option<u32>) -> Self {
        let mut attributes = vec![
            number(NFTA_NAT_TYPE, NFT_NAT_DNAT),
            number(NFTA_NAT_FAMILY, family_number(self.family).into()),
            number(NFTA_NAT_REG_ADDR_MIN, Register::Reg1.into()),
        ];
        attributes.extend(port_register.map(|register| number(NFTA_NAT_REG_PROTO_MIN, register)));
        self.with_untyped("nat", attributes)
    }

    /// Matches at random, with the probability 1/`count`.
    pub(crate) fn one_in(self, count: u32) -> Self {
        let attributes = [
            number(NFTA_NG_DREG, Register::Reg1.into()),
            number(NFTA_NG_MODULUS, count),
            number(NFTA_NG_TYPE, NFT_NG_RANDOM),
        ];
        self.with_untyped("numgen", attributes).test(Operator::Equal, vec![0; 4])
    }

    pub(crate) fn reset(self) -> Self {
        self.with_untyped("reject", [number(NFTA_REJECT_TYPE, NFT_REJECT_TCP_RST)])
    }

    pub(crate) fn port_unreachable(self) -> Self {
        let code = DefaultNla::new(NFTA_REJECT_ICMP_CODE, vec![self.family.choose(3, 4)]);
        self.with_untyped("reject", [number(NFTA_REJECT_TYPE, NFT_REJECT_ICMP_UNREACH), code])
    }

    /// Leaves the packet to the other tables.
    pub(crate) fn accept(self) -> Self {
        self.verdict(libc::NF_ACCEPT)
    }

    pub(crate) fn drop(self) -> Self {
        self.verdict(libc::NF_DROP)
    }

    pub(crate) fn goto(self, chain: &str) -> Self {
        self.immediate(Register::Verdict, goto(chain))
    }

    /// Unlike [`Rule::goto`], continues with the next rule if that chain gives no verdict.
    pub(crate) fn jump(self, chain: &str) -> Self {
        let verdict = vec![VerdictAttribute::Code(Verdict::Jump), VerdictAttribute::Chain(chain.into())];
        self.immediate(Register::Verdict, DataAttribute::Verdict(verdict))
    }

    fn verdict(self, code: i32) -> Self {
        let code = VerdictAttribute::Code(Verdict::Other(code.cast_unsigned()));
        self.immediate(Register::Verdict, DataAttribute::Verdict(vec![code]))
    }

    /// Loads the fields one after another, from the first register on. Each begins at a multiple of four bytes.
    fn load(mut self, fields: &[Field]) -> Self {
        let mut next_register = u32::from(Register::Reg32_00);
        for field in fields {
            let register = Register::from(next_register);
            next_register += field.length(self.family).div_ceil(4);

            self = self.load_into(register, *field);
            if let Field::SourceNetwork(netmask) = field {
                self = self.mask(register, octets(*netmask));
            }
        }
        self
    }

    fn load_into(self, register: Register, field: Field) -> Self {
        match field.location(self.family) {
            Location::Meta(key) => {
                self.with(Expressions::Meta(vec![Meta::Key(key), Meta::DestinationRegister(register)]))
            }
            Location::Header(base, offset) => {
                let length = field.length(self.family);
                self.with(payload(base, offset, length, Payload::DestinationRegister(register)))
            }
            Location::Conntrack(key) => {
                let mut attributes = vec![number(NFTA_CT_DREG, register.into()), number(NFTA_CT_KEY, key)];
                if matches!(field, Field::CtDestination | Field::CtPort) {
                    // Direction 0 is the original one, which has the addresses before NAT.
                    attributes.push(DefaultNla::new(NFTA_CT_DIRECTION, vec![0]));
                }
                self.with_untyped("ct", attributes)
            }
            Location::Route(key) => {
                self.with_untyped("rt", [number(NFTA_RT_DREG, register.into()), number(NFTA_RT_KEY, key)])
            }
        }
    }

    fn mask(self, register: Register, mask: Vec<u8>) -> Self {
        let nothing = vec![0; mask.len()];
        self.mask_and_xor(register, mask, nothing)
    }

    /// Leaves the field in the first register, with `value` in the bits of `mask`.
    fn replace_bits(self, field: Field, mask: u32, value: u32) -> Self {
        self.load(&[field]).mask_and_xor(Register::Reg1, (!mask).to_ne_bytes().into(), value.to_ne_bytes().into())
    }

    fn mask_and_xor(self, register: Register, mask: Vec<u8>, xor: Vec<u8>) -> Self {
        self.with(Expressions::Bitwise(vec![
            Bitwise::SourceRegister(register),
            Bitwise::DestinationRegister(register),
            Bitwise::Length(u32::try_from(mask.len()).unwrap_or_default()),
            Bitwise::Xor(DataAttribute::Value(xor)),
            Bitwise::Mask(DataAttribute::Value(mask)),
        ]))
    }

    fn test(self, operator: Operator, value: Vec<u8>) -> Self {
        let value = Cmp::Data(DataAttribute::Value(value));
        self.with(Expressions::Cmp(vec![Cmp::SourceRegister(Register::Reg1), Cmp::Op(operator), value]))
    }

    fn look_up(self, key: &[Field], set: &str, how: Lookup) -> Self {
        self.load(key).with(Expressions::Lookup(vec![
            Lookup::Set(set.into()),
            Lookup::SourceRegister(Register::Reg1),
            how,
        ]))
    }

    fn immediate(self, register: Register, data: DataAttribute) -> Self {
        self.with(Expressions::Immediate(vec![Immediate::DestinationRegister(register), Immediate::Data(data)]))
    }

    fn with_untyped(self, name: &str, attributes: impl Into<Vec<DefaultNla>>) -> Self {
        self.with(Expressions::Other { expression_type: name.into(), attributes: attributes.into() })
    }

    fn with(mut self, expression: Expressions) -> Self {
        self.expressions.push(expression);
        self
    }
}

/// A stateful object. It stays when the rules of its table change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Object {
    Counter(&'static str),
    /// The conntrack timeout for an unanswered SYN, in seconds. The kernel copies the other timeouts from the sysctls,
    /// once.
    SynTimeout(u32),
}

impl Object {
    pub(crate) fn kind(self) -> u32 {
        match self {
            Self::Counter(_) => 1,
            Self::SynTimeout(_) => 7,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Counter(name) => name,
            Self::SynTimeout(_) => "short-syn",
        }
    }
}

fn payload(base: u32, offset: u32, length: u32, register: Payload) -> Expressions {
    Expressions::Payload(vec![Payload::Base(base), Payload::Offset(offset), Payload::Len(length), register])
}

pub(crate) fn goto(chain: &str) -> DataAttribute {
    DataAttribute::Verdict(vec![VerdictAttribute::Code(Verdict::Goto), VerdictAttribute::Chain(chain.into())])
}

pub(crate) fn number(kind: u16, value: u32) -> DefaultNla {
    DefaultNla::new(kind, value.to_be_bytes().into())
}

pub(crate) fn text(kind: u16, value: &str) -> DefaultNla {
    DefaultNla::new(kind, value.bytes().chain([0]).collect())
}

pub(crate) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().into(),
        IpAddr::V6(address) => address.octets().into(),
    }
}

/// `NFPROTO_IPV4` or `NFPROTO_IPV6`.
pub(crate) fn family_number(family: IpFamily) -> u8 {
    family.choose(2, 10)
}
