package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Shard is a shard as its writer sees it.
type Shard struct {
	Epoch           segment.Epoch   `json:"epoch"`
	Shard           segment.Shard   `json:"shard"`
	State           localtier.State `json:"state"`
	Term            segment.Term    `json:"term"`
	NextSeq         segment.Seq     `json:"next_seq"`
	Unpublished     int             `json:"unpublished_segments"`
	UnpublishedB    int64           `json:"unpublished_bytes"`
	StoredSlots     int             `json:"stored_slots,omitempty"`
	Hydrated        int             `json:"hydrated"`
	HydrateTotal    int             `json:"hydrate_total"`
	Consumers       []Consumer      `json:"consumers"`
	LastError       string          `json:"last_error,omitempty"`
	Stalled         string          `json:"stalled,omitempty"`
	Blocked         string          `json:"blocked,omitempty"`
	RefWarning      string          `json:"ref_warning,omitempty"`
	ProducerWarning string          `json:"producer_warning,omitempty"`
	DefaultAck      localtier.Ack   `json:"default_ack,omitempty"`
	Dir             string          `json:"dir"`
	Log             Log             `json:"log"`
}

// Log are the local log's counters since it was opened.
type Log struct {
	Appends       int64   `json:"appends_total"` // frames
	Rows          int64   `json:"rows_total"`
	Bytes         int64   `json:"bytes_total"`
	Refused       int64   `json:"refused_total"` // appends that met backpressure
	Syncs         int64   `json:"syncs_total"`   // fdatasync calls
	SyncSeconds   float64 `json:"sync_seconds_sum"`
	SyncMax       float64 `json:"sync_seconds_max"`
	Unflushed     int64   `json:"unflushed_bytes"`
	Disk          int64   `json:"disk_bytes"`
	Spare         int64   `json:"spare_bytes"` // in files kept to be written over
	Segments      int64   `json:"segment_count"`
	Rollbacks     int64   `json:"rollbacks_total"`
	IndexFailures int64   `json:"index_failures_total"`
	Recovery      float64 `json:"recovery_seconds"`
}

func logOf(m wal.Metrics) Log {
	return Log{
		Appends: m.Frames, Rows: m.Rows, Bytes: m.Bytes, Refused: m.Refused,
		Syncs: m.Syncs, SyncSeconds: m.SyncTime.Seconds(), SyncMax: m.SyncMax.Seconds(),
		Unflushed: m.Unflushed, Disk: m.DiskBytes, Spare: m.SpareBytes, Segments: m.SegmentCount,
		Rollbacks: m.Rollbacks, IndexFailures: m.IndexFailures, Recovery: m.Recovery.Seconds(),
	}
}

// Consumer is a shard consumer.
type Consumer struct {
	Name   string      `json:"name"`
	Cursor segment.Seq `json:"cursor"`
	Lag    uint64      `json:"lag"`
}

// ShardsOf is what /v1/shards answers.
func ShardsOf(list []localtier.ShardStatus) []Shard {
	out := []Shard{}
	for _, st := range list {
		s := Shard{
			Epoch: st.Chain.Epoch, Shard: st.Chain.Shard, State: st.State, Term: st.Term, NextSeq: st.NextSeq, DefaultAck: st.DefaultAck,
			Unpublished: st.UnpublishedSegments, UnpublishedB: st.UnpublishedBytes, StoredSlots: st.StoredSlots,
			Hydrated: st.Hydrated, HydrateTotal: st.HydrateTotal, LastError: st.LastError, Stalled: st.Stalled, Blocked: st.Blocked, RefWarning: st.RefWarning, ProducerWarning: st.ProducerWarning, Dir: st.Dir, Consumers: []Consumer{}, Log: logOf(st.Log),
		}
		for _, c := range st.Consumers {
			s.Consumers = append(s.Consumers, Consumer{c.Name, c.Cursor, c.Lag})
		}
		out = append(out, s)
	}
	return out
}

// consumersIn are a chain row's, as of its last absorbed slot.
func consumersIn(r *catalog.ChainRow) []Consumer {
	last := max(r.NextSeq, 1) - 1
	out := []Consumer{}
	for _, c := range r.Consumers {
		out = append(out, Consumer{c.Name, c.Cursor, uint64(max(last, c.Cursor) - c.Cursor)})
	}
	return out
}

// Untaken are the shards of the open epoch that no living writer has: what is appended to
// their streams is refused until one takes them.
type Untaken struct {
	Epoch  segment.Epoch   `json:"epoch"`
	Shards []segment.Shard `json:"shards"`
}

// UntakenOf looks at the leases; nil: no epoch is open, or each of its shards is taken.
func UntakenOf(tops []catalog.Topology, chains []catalog.ChainRow, now time.Time) *Untaken {
	for _, top := range tops {
		if top.State != catalog.TopologyOpen {
			continue
		}
		taken := map[segment.Shard]bool{}
		for i := range chains {
			if c := &chains[i]; c.Epoch == top.Epoch && now.Before(c.LeaseEnd) {
				taken[c.Shard] = true
			}
		}
		out := &Untaken{Epoch: top.Epoch}
		for shard := range segment.Shard(top.Shards) {
			if !taken[shard] {
				out.Shards = append(out.Shards, shard)
			}
		}
		if len(out.Shards) > 0 {
			return out
		}
	}
	return nil
}

// String is the finding with the next step.
func (u *Untaken) String() string {
	shards, subject := ShardsText(u.Shards), "no writer is running for shard"
	if len(u.Shards) > 1 {
		subject += "s"
	}
	return fmt.Sprintf("%s %s of epoch %d, so appends there are rejected; run: strandline writer (with --shards %s if your writers have static shards)",
		subject, shards, u.Epoch, shards)
}

// ShardsText writes shards as --shards reads them: 0-3,7.
func ShardsText(shards []segment.Shard) string {
	var parts []string
	for i := 0; i < len(shards); {
		last := i
		for last+1 < len(shards) && shards[last+1] == shards[last]+1 {
			last++
		}
		if part := fmt.Sprint(shards[i]); last == i {
			parts = append(parts, part)
		} else {
			parts = append(parts, part+"-"+fmt.Sprint(shards[last]))
		}
		i = last + 1
	}
	return strings.Join(parts, ",")
}
