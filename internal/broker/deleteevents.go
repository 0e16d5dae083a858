package broker

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// The event of a topic's deletion, and its detail with a purge.
const (
	EventTopicDelete = journal.TopicDeleteKind
	TopicPurgedVerb  = "deleted with a purge"
)

const (
	// prefixStarted is the detail of the event that a large prefix delete stores with its first batch.
	prefixStarted = "delete started"
	// doubtSuffix ends the detail of a request whose outcome is unknown.
	doubtSuffix = "; the request failed, and may not have been applied"
)

var (
	// authoredDetail splits a detail at the first " by " that is not in quotes.
	authoredDetail = regexp.MustCompile(`(?s)^((?:[^"]|"(?:[^"\\]|\\.)*")*?) by (.*)$`)
	countedDetail  = regexp.MustCompile(`^[0-9,]+`)
	trimDetail     = regexp.MustCompile(`^rows before (\S+)`)
)

func trimEvent(stream, before string, purge bool) event {
	return event{eventTrim, stream, "rows before " + before + " " + deletedVerb(purge)}
}

// DeleteState is how far the removal of a delete's rows from the bucket is known to be.
type DeleteState string

// The states of a delete.
const (
	// DeleteScheduled is before its date.
	DeleteScheduled DeleteState = "scheduled"
	// DeleteOverdue is after its date or its receipt's deadline, with work left.
	DeleteOverdue DeleteState = "overdue"
	// DeleteElapsed is after its date, with neither a sign of a delay nor a complete receipt.
	DeleteElapsed DeleteState = "elapsed"
	// DeleteRemoved has a complete receipt, which can be that of a later purge.
	DeleteRemoved DeleteState = "removed"
)

// ListedDelete is an entry of GET /v1/deletes.
type ListedDelete struct {
	Time time.Time `json:"time"`
	// Kind is that of its event.
	Kind string `json:"kind"`
	// Name is a stream, a prefix or a topic. An erasure has none.
	Name       string `json:"name,omitempty"`
	NameErased bool   `json:"name_erased,omitempty"`
	// Before is the position or time of a trim.
	Before string `json:"before,omitempty"`
	// The counts are nil if they are unknown, or hidden from the caller.
	Streams       *uint64 `json:"streams,omitempty"`
	Rows          *uint64 `json:"rows,omitempty"`
	RowsEstimated bool    `json:"rows_estimated,omitempty"`
	// By is empty if no caller was recorded, or with ByOther, if it is hidden.
	By      string `json:"by,omitempty"`
	ByOther bool   `json:"by_other,omitempty"`
	Purge   bool   `json:"purge,omitempty"`
	// Uncertain means that the request failed, or is not known to have finished.
	Uncertain bool `json:"uncertain,omitempty"`

	Receipt   string      `json:"receipt,omitempty"`
	Reference string      `json:"reference,omitempty"`
	State     DeleteState `json:"state"`
	LeavesBy  time.Time   `json:"leaves_by"`
	RemovedAt time.Time   `json:"removed_at,omitzero"`
	// PromisedBy is the receipt's deadline, if that is earlier than LeavesBy.
	PromisedBy time.Time `json:"promised_by,omitzero"`

	// started means that its event has the detail prefixStarted.
	started bool
}

// deleteOf reports false for an event that deleted no rows.
func deleteOf(e catalog.AuditRow) (d ListedDelete, ok bool) {
	switch e.Kind {
	case eventDelete, eventDeletePrefix, eventTrim, eventErase, EventTopicDelete, streamops.IdleEvent:
	default:
		return d, false
	}
	d = ListedDelete{Time: e.Time.UTC(), Kind: e.Kind, Name: e.Subject}
	what, uncertain := strings.CutSuffix(e.Detail, doubtSuffix)
	if match := authoredDetail.FindStringSubmatch(what); match != nil {
		what, d.By = match[1], match[2]
	}
	d.started = what == prefixStarted
	d.Uncertain = uncertain || d.started
	d.Purge = strings.HasSuffix(what, journal.PurgedVerb) || what == TopicPurgedVerb
	if journal.IsPlaceholder(d.Name) {
		d.Name, d.NameErased = "", true
	}
	switch e.Kind {
	case eventDelete:
		d.Streams = new(uint64(1))
	case eventDeletePrefix, streamops.IdleEvent:
		d.Streams = leadingCount(what)
	case eventErase:
		d.Name, d.Receipt, d.Purge, d.Rows = "", e.Subject, true, leadingCount(what)
	case eventTrim:
		if match := trimDetail.FindStringSubmatch(what); match != nil {
			d.Before = match[1]
		}
	}
	return d, true
}

func leadingCount(text string) *uint64 {
	n, err := strconv.ParseUint(strings.ReplaceAll(countedDetail.FindString(text), ",", ""), 10, 64)
	if err != nil {
		return nil
	}
	return &n
}

// streamSet is one stream, or all with a prefix.
type streamSet struct {
	name     string
	isPrefix bool
}

func (s streamSet) has(name string) bool {
	if s.isPrefix {
		return strings.HasPrefix(name, s.name)
	}
	return name == s.name
}

func (s streamSet) overlaps(other streamSet) bool { return s.has(other.name) || other.has(s.name) }

func (s streamSet) contains(other streamSet) bool {
	if other.isPrefix && !s.isPrefix {
		return false
	}
	return s.has(other.name)
}

// streams reports false if the event does not name them.
func (d *ListedDelete) streams(topics topic.Prefix) (_ streamSet, named bool) {
	switch {
	case d.NameErased, d.Kind == eventErase:
		return streamSet{}, false
	case d.Kind == EventTopicDelete:
		return streamSet{topics.Streams(d.Name), true}, true
	}
	isPrefix := d.Kind == eventDeletePrefix || d.Kind == streamops.IdleEvent
	return streamSet{d.Name, isPrefix}, true
}

// receiptKind is for a purge.
func (d *ListedDelete) receiptKind() erasure.Kind {
	switch d.Kind {
	case eventErase:
		return erasure.KindErase
	case eventTrim:
		return erasure.KindTrim
	case EventTopicDelete:
		return erasure.KindTopic
	}
	return erasure.KindPurge
}

// recentEvents is more than a deployment usually records between two polls of a follower.
const recentEvents = 500

// deletedWithin reports whether a recent event records a delete that can cover a stream.
func (b *Broker) deletedWithin(ctx context.Context, stream string, ago time.Duration) (bool, error) {
	now, err := b.catalog.Now(ctx)
	if err != nil {
		return false, err
	}
	last, err := streambatch.LastEvent(ctx, b.catalog)
	if err != nil {
		return false, err
	}
	rules, _, err := catalog.ReadPrefixRules(ctx, b.catalog)
	if err != nil {
		return false, err
	}
	rule := rules.RuleFor(stream)
	events, err := b.catalog.AuditRows(ctx, max(0, last-recentEvents), recentEvents)
	return slices.ContainsFunc(events, func(e catalog.AuditRow) bool {
		byName := e.Kind == eventDelete && e.Subject == stream
		byPrefix := e.Kind == eventDeletePrefix && strings.HasPrefix(stream, e.Subject)
		byRule := e.Kind == streamops.IdleEvent && rule.Idle && e.Subject == rule.Prefix
		coversStream := byName || byPrefix || byRule
		isRecent := now.Sub(e.Time) <= ago
		return coversStream && isRecent
	}), err
}
