package assign

import (
	"encoding/json"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// Key prefixes in the catalog's state store.
const (
	prefix       = statetable.Writers
	MemberPrefix = prefix + "member@"
	ClaimPrefix  = prefix + "shard/"
)

// Member is the heartbeat of one writer process in one epoch. Disks need no ID of their own:
// a chain's owner is the identity of a shard directory.
type Member struct {
	ID      string        `json:"-"`
	Version int64         `json:"-"`
	Age     time.Duration `json:"-"` // of the heartbeat, by the catalog's clock

	Address string        `json:"address"`
	Epoch   segment.Epoch `json:"epoch"`
	// Exclusive members have all shards or none.
	Exclusive bool `json:"exclusive,omitempty"`
	// Draining members are shutting down.
	Draining bool `json:"draining,omitempty"`
	// Unfit members have a full disk or cannot reach the bucket.
	Unfit bool `json:"unfit,omitempty"`
	// LowOnDisk means that only the free space makes the member Unfit. The others are not told.
	LowOnDisk bool `json:"-"`
	// Stable members have been healthy for long enough to receive shards for balance.
	Stable bool `json:"stable,omitempty"`
	// Offering announces a handover. The others poll faster and confirm with Receiving.
	Offering  bool `json:"offering,omitempty"`
	Receiving bool `json:"receiving,omitempty"`
	// Failed lists shards that the member could not open. Others may take them.
	Failed []segment.Shard `json:"failed,omitempty"`
	// Quarantined counts the rows on the member's disk that await salvage.
	Quarantined uint64 `json:"quarantined_rows,omitempty"`
	// Lock identifies the lock file that the member holds, if known. No two running members
	// have the same one, even if one disk is a copy of the other.
	Lock string `json:"lock,omitempty"`
	// Run is the member's Network.Run. It is empty if the member neither probes nor identifies itself.
	Run string `json:"run,omitempty"`
	// Unreached has the IDs of the members that this one has not reached at their addresses. The
	// value is the error once probes keep failing, and empty before.
	Unreached map[string]string `json:"unreached,omitempty"`
	// Quick members use QuickHeartbeat and QuickTrust. A member never stops being Quick.
	Quick bool `json:"quick,omitempty"`
	// Stalled members cannot serve their shards, for lack of the bucket or a working disk.
	Stalled bool `json:"stalled,omitempty"`
	// Probation has the addresses of the members that this one has seen fail repeatedly.
	Probation []string `json:"probation,omitempty"`
	// Weights is the digest of the member's View.Weights.
	Weights string `json:"weights,omitempty"`
	// Latency is what the member had measured when it sent the heartbeat.
	Latency latency.Report `json:"latency,omitzero"`
	// Slack extends the member's trust, and every wait for its heartbeat, while its catalog calls are slow.
	Slack time.Duration `json:"slack_ns,omitempty"`
	// BucketRead is how long its latest test read took. It is zero unless View.HasSlowMember.
	BucketRead time.Duration `json:"bucket_read_ns,omitempty"`
	// Upload is how long its latest upload took, if that began recently and during View.HasSlowMember.
	// UploadAge is the time since it began, which only the member itself knows.
	Upload    time.Duration `json:"upload_ns,omitempty"`
	UploadAge time.Duration `json:"-"`
	// Lagging members are much slower than the others, and keep only the shards that no other can take.
	Lagging bool `json:"lagging,omitempty"`

	// Prober.Update sets these for a Quick member that has missed a heartbeat, and that also fails probes.
	late, down bool
}

// Put is the change that stores the heartbeat.
func (m Member) Put() catalog.StateChange {
	value, _ := json.Marshal(m) // no field can fail to encode
	return catalog.StateChange{Key: MemberPrefix + m.ID, Value: value, Expect: catalog.AnyVersion}
}

// Claim describes one term of a chain. It is written before the term is acquired. Static
// writers write none.
type Claim struct {
	Version int64 `json:"-"`

	Member string       `json:"member"`
	Owner  segment.UUID `json:"owner"`
	Term   segment.Term `json:"term"`
	// Local means that acknowledged rows may exist only on the owner's disk.
	Local bool `json:"local,omitempty"`
	// Slack means that the owner may add Member.Slack to its trust. Release 0.5.0 would not wait for
	// that, so such a claim is stored as Local, which makes it wait for the lease. Local overrides it.
	Slack bool `json:"slack,omitempty"`
	// Preempts means that the previous term had no such rows, and must not acknowledge any now.
	Preempts bool `json:"preempts,omitempty"`
	// Released means that the owner published everything and stopped. Member is then its
	// successor, or empty.
	Released bool `json:"released,omitempty"`
}

// ClaimKey is the key of a chain's claim.
func ClaimKey(chain segment.Chain) string { return ClaimPrefix + chain.String() }

// Put is the change that stores the claim if the record is still at c.Version.
func (c Claim) Put(chain segment.Chain) catalog.StateChange {
	c.Local, c.Slack = c.Local || c.Slack, c.Slack && !c.Local
	value, _ := json.Marshal(c) // no field can fail to encode
	return catalog.StateChange{Key: ClaimKey(chain), Value: value, Expect: c.Version}
}

// ClaimOf decodes a claim. A missing or corrupt one describes no term, so the lease applies.
func ClaimOf(r catalog.StateRecord) Claim {
	c := Claim{Version: r.Version}
	if json.Unmarshal(r.Value, &c) != nil {
		return Claim{Version: r.Version}
	}
	c.Local = c.Local && !c.Slack
	return c
}

// Shard is a chain and its claim.
type Shard struct {
	Row   catalog.ChainRow
	Claim Claim
}

// Current reports whether the claim describes the chain's present term.
func (s *Shard) Current() bool {
	return s.Claim.Term != 0 && s.Claim.Term == s.Row.Term && s.Claim.Owner == s.Row.Owner
}

// pending reports whether the claim's term has yet to be acquired.
func (s *Shard) pending() bool { return s.Claim.Term == s.Row.Term+1 }

// released reports whether the present owner has published everything and stopped.
func (s *Shard) released() bool { return s.Current() && s.Claim.Released }

// Member is the ID of the member that has the shard or is about to take it, or empty.
func (s *Shard) Member() string {
	if s.Current() || s.pending() {
		return s.Claim.Member
	}
	return ""
}

// Published reports whether every acknowledged row is known to be in the bucket or mirrored.
func (s *Shard) Published() bool {
	unowned := s.Row.Owner == segment.UUID{}
	if unowned {
		return true
	}
	if s.Current() {
		return !s.Claim.Local
	}
	// A claim on the next term records what its writer found. Any other claim proves nothing.
	return s.pending() && s.Claim.Preempts
}

// Supersedes reports whether the owner of term must stop.
func (s *Shard) Supersedes(term segment.Term) bool {
	replaced := s.Row.Term > term
	// A preempting claim counts before its term is acquired, because its writer does not wait for the lease.
	preempted := s.Claim.Term > term && s.Claim.Preempts
	return replaced || preempted
}
