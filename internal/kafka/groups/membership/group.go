package membership

import (
	"errors"
	"maps"
	"slices"
	"time"
)

// The errors of requests. Each corresponds to one Kafka error code.
var (
	ErrMemberIDRequired = errors.New("join again with the assigned member ID")
	ErrUnknownMember    = errors.New("not a member of the group; join it again")
	ErrFenced           = errors.New("another consumer has joined with the same instance ID")
	ErrGeneration       = errors.New("the group is in another generation; join it again")
	ErrRebalancing      = errors.New("the group is rebalancing; join it again")
	ErrProtocol         = errors.New("the member has no protocol in common with the group")
	ErrSessionTimeout   = errors.New("the session timeout must be between 6 seconds and 30 minutes")
	ErrName             = errors.New("an ID, rack or protocol name may have at most 255 bytes")
	ErrFull             = errors.New("the group has too many members, or too much metadata")

	ErrBeat          = errors.New("invalid heartbeat")
	ErrGroupType     = errors.New("the group does not use the consumer protocol")
	ErrFencedEpoch   = errors.New("the member is in another epoch; release its partitions and join again")
	ErrStaleEpoch    = errors.New("the member is in another epoch; retry after its next heartbeat")
	ErrInstanceInUse = errors.New("another member has this instance ID; stop it, or wait until its session ends")
	ErrAssignor      = errors.New("unknown assignor; set group.remote.assignor to uniform or range")
	ErrPattern       = errors.New("the subscription's pattern is not a valid RE2 expression")
)

// The timing is that of Kafka's defaults.
const (
	MinSessionTimeout = 6 * time.Second
	MaxSessionTimeout = 30 * time.Minute
	// InitialDelay is how long an empty group waits for more members after each one that joins.
	InitialDelay = 3 * time.Second
)

// These bound a group's memory, and the work of one request.
const (
	MaxMembers = 2000
	// MaxBytes limits the members' metadata, and separately their assignments.
	MaxBytes     = 8 << 20
	maxProtocols = 32
	// itemBytes is roughly the memory of a member or a protocol, without its strings.
	itemBytes = 128
)

// State is a group's state, by its name in Kafka.
type State string

// The states. A Group is never Dead: that describes a group that does not exist.
const (
	Empty       State = "Empty"
	Preparing   State = "PreparingRebalance"
	Completing  State = "CompletingRebalance"
	Assigning   State = "Assigning"
	Reconciling State = "Reconciling"
	Stable      State = "Stable"
	Dead        State = "Dead"
)

// Identity is who a request claims to come from.
type Identity struct {
	MemberID   string `json:"id"`
	InstanceID string `json:"instance,omitempty"` // set by a static member
}

// Protocol is an assignment strategy that a member supports, with its subscription.
type Protocol struct {
	Name     string `json:"name"`
	Metadata []byte `json:"metadata"`
}

// Member is a consumer in a group. Its slices are never modified, so copies may share them.
type Member struct {
	Identity
	ClientID         string        `json:"client"`
	Host             string        `json:"host"`
	SessionTimeout   time.Duration `json:"session_timeout"`
	RebalanceTimeout time.Duration `json:"rebalance_timeout"`
	Protocols        []Protocol    `json:"protocols"` // by preference
	Assignment       []byte        `json:"assignment,omitempty"`

	// These are set while the group uses the consumer protocol.
	Subscription
	Progress
}

// Classic reports whether the member uses the classic protocol.
func (m *Member) Classic() bool { return len(m.Protocols) > 0 }

// Metadata returns the member's metadata for a protocol, and whether it supports the protocol.
func (m *Member) Metadata(protocol string) ([]byte, bool) {
	for _, p := range m.Protocols {
		if p.Name == protocol {
			return p.Metadata, true
		}
	}
	return nil, false
}

// Size estimates the memory of a member in bytes, without its assignment.
func (m *Member) Size() int {
	n := itemBytes + len(m.MemberID) + len(m.InstanceID) + len(m.ClientID) + len(m.Host) + m.size()
	for _, p := range m.Protocols {
		n += itemBytes + len(p.Name) + len(p.Metadata)
	}
	return n
}

type member struct {
	Member
	heard   time.Time
	joining chan<- Joined // set while it waits for a response
	syncing chan<- Synced
	synced  bool   // it has requested its assignment in this generation
	held    []byte // the last assignment that it received
	canSkip bool   // see Join.CanSkip
	oldID   string // of a static member, before its last restart

	// Under the consumer protocol:
	revision uint64      // of its last change
	waiting  func(error) // responds once that is stored
	deadline time.Time   // for its next step in a rebalance, if one is due
}

// Group is one consumer group.
type Group struct {
	newID func() string

	state        State
	generation   int32
	protocolType string
	protocol     string
	leader       string
	members      []*member // in the order of joining
	byID         map[string]*member
	invited      map[string]time.Time // until when an ID from ErrMemberIDRequired is valid

	deadline time.Time // for members to join, or afterwards to request their assignments
	delayed  time.Time // the end of the initial delay, if this rebalance has one
	assigned bool      // the leader has sent this generation's assignments

	// Under the consumer protocol, generation is the group's epoch, and state is unused.
	plan             *Plan // nil under the classic protocol
	planned          time.Time
	taken            Partitions // all that members hold
	cluster, applied *Cluster
	unbalanced       bool // the targets are from an incomplete classic assignment

	revision, saved uint64 // the group must be stored if they differ
}

// New returns the group that a snapshot describes. Each member gets a whole session timeout to
// find the new coordinator. newID returns a string that is unique among all coordinators.
func New(now time.Time, from Snapshot, newID func() string) *Group {
	g := &Group{
		newID: newID, state: Empty, generation: from.Generation, protocolType: from.ProtocolType,
		byID: map[string]*member{}, invited: map[string]time.Time{},
		plan: from.Plan, taken: Partitions{}, cluster: &Cluster{},
	}
	for _, m := range from.Members {
		g.state, g.protocol, g.leader = Stable, from.Protocol, from.Leader
		g.add(&member{Member: m, heard: now, synced: true, held: m.Assignment})
		maps.Copy(g.taken, m.Held())
	}
	return g
}

// State returns the group's state.
func (g *Group) State() State {
	switch {
	case g.plan == nil:
		return g.state
	case len(g.members) == 0:
		return Empty
	case g.plan.Epoch != g.generation:
		return Assigning
	case slices.ContainsFunc(g.members, func(m *member) bool { return !m.reconciled(g.plan.Epoch) }):
		return Reconciling
	}
	return Stable
}

// Classic reports whether the group uses the classic protocol.
func (g *Group) Classic() bool { return g.plan == nil }

// Member returns the member with an ID.
func (g *Group) Member(id string) (_ Member, ok bool) {
	if m := g.byID[id]; m != nil {
		return m.Member, true
	}
	return Member{}, false
}

// Idle reports whether the group has no members, expects none and is stored.
func (g *Group) Idle() bool {
	return g.State() == Empty && len(g.invited) == 0 && g.saved == g.revision
}

// Size estimates the group's memory in bytes.
func (g *Group) Size() int {
	n := len(g.invited)*(itemBytes+maxName) + 2*len(g.taken)*partitionBytes
	for _, m := range g.members {
		n += m.Size() + len(m.Assignment) + len(m.Target)*partitionBytes + 16*len(m.Matched)
	}
	return n
}

func (g *Group) add(m *member) {
	g.members, g.byID[m.MemberID] = append(g.members, m), m
}

func (g *Group) remove(m *member) {
	m.refuse(ErrUnknownMember)
	g.hold(m, nil, nil)
	delete(g.byID, m.MemberID)
	g.members = slices.DeleteFunc(g.members, func(other *member) bool { return other == m })
}

// dismiss removes members, and starts to reassign their partitions.
func (g *Group) dismiss(now time.Time, members ...*member) {
	for _, m := range members {
		g.remove(m)
	}
	if len(members) > 0 {
		g.rebalance(now)
	}
	g.completeJoin(now)
}

func (g *Group) rebalance(now time.Time) {
	if g.plan != nil && g.onlyClassic() {
		g.downgrade(now)
	}
	if g.plan == nil {
		g.prepare(now)
	} else {
		g.raiseEpoch(true)
	}
}

// refuse ends the member's waiting requests.
func (m *member) refuse(err error) {
	if m.joining != nil {
		m.joining <- Joined{Err: err}
	}
	if m.syncing != nil {
		m.syncing <- Synced{Err: err}
	}
	if m.waiting != nil {
		m.waiting(err)
	}
	m.joining, m.syncing, m.waiting = nil, nil, nil
}

// static returns the member with an instance ID, or nil.
func (g *Group) static(instanceID string) *member {
	for i := 0; instanceID != "" && i < len(g.members); i++ {
		if g.members[i].InstanceID == instanceID {
			return g.members[i]
		}
	}
	return nil
}

func (g *Group) find(id Identity) (*member, error) {
	if m := g.byID[id.MemberID]; m != nil && (id.InstanceID == "" || id.InstanceID == m.InstanceID) {
		return m, nil
	}
	if g.static(id.InstanceID) != nil {
		return nil, ErrFenced
	}
	return nil, ErrUnknownMember
}

// hear extends the session of a classic member of the current generation.
func (g *Group) hear(now time.Time, id Identity, generation int32) (*member, error) {
	m, err := g.find(id)
	switch {
	case err != nil:
		return nil, err
	case !m.Classic():
		return nil, ErrUnknownMember
	case g.plan == nil && generation != g.generation, g.plan != nil && generation != m.Epoch:
		return nil, ErrGeneration
	}
	m.heard = now
	return m, nil
}

// Heartbeat extends a member's session. ErrRebalancing tells the member to join again.
func (g *Group) Heartbeat(now time.Time, id Identity, generation int32) error {
	m, err := g.hear(now, id, generation)
	if err == nil && g.plan != nil {
		return g.heartbeatMixed(now, m)
	}
	if err == nil && g.state == Preparing {
		return ErrRebalancing
	}
	return err
}

// CheckCommit returns nil if offsets may be committed now. Members may commit until they have all
// joined the next generation. Others, with a negative generation, may while the group is empty.
func (g *Group) CheckCommit(now time.Time, id Identity, generation int32, partitions ...Partition) error {
	if generation < 0 && len(g.members) == 0 {
		return nil
	}
	if g.plan != nil {
		return g.checkEpoch(id.MemberID, generation, partitions)
	}
	_, err := g.hear(now, id, generation)
	if err == nil && g.state == Completing {
		return ErrRebalancing
	}
	return err
}

// Leave removes members, and returns an error or nil for each. An administrator can name a static
// member by its instance ID alone.
func (g *Group) Leave(now time.Time, ids ...Identity) []error {
	results, before := make([]error, len(ids)), len(g.members)
	for i, id := range ids {
		if _, ok := g.invited[id.MemberID]; ok {
			delete(g.invited, id.MemberID)
			continue
		}
		if m := g.static(id.InstanceID); m != nil && id.MemberID == "" {
			id = m.Identity
		}
		m, err := g.find(id)
		if results[i] = err; err == nil {
			g.remove(m)
		}
	}
	if len(g.members) < before {
		g.rebalance(now)
	}
	g.completeJoin(now)
	return results
}

// Tick applies the timeouts that have passed, and returns the members whose session ended or that
// did not take their step of a rebalance in time.
func (g *Group) Tick(now time.Time) (expired []Identity) {
	for id, until := range g.invited {
		if !now.Before(until) {
			delete(g.invited, id)
		}
	}
	syncEnded := g.plan == nil && g.state != Preparing && !now.Before(g.deadline)
	var gone []*member
	for _, m := range g.members {
		if m.joining == nil && m.syncing == nil && (m.overdue(now) || syncEnded && !m.synced) {
			expired, gone = append(expired, m.Identity), append(gone, m)
		}
	}
	g.dismiss(now, gone...)
	return expired
}

// Close ends all waiting requests with an error. The group must not be used afterwards.
func (g *Group) Close(err error) {
	for _, m := range g.members {
		m.refuse(err)
	}
}
