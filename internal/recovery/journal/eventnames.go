package journal

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// These replace a stream's name in an event.
const (
	// PurgedName is written to the catalog by a purge.
	PurgedName = "(purged)"
	// forgottenName is written to the journal for a stream that the catalog does not have.
	forgottenName = "(forgotten)"
)

// lossDetail matches catalog.DescribeLoss.
var lossDetail = regexp.MustCompile(`(?s)^stream (.*): [^:]*, marked lost$`)

// streamOf returns the stream, or the deleted prefix, that a journaled event names, or "".
func streamOf(r catalog.AuditRow) string {
	switch r.Kind {
	case "delete", "delete-prefix", "trim", acceptLossKind:
		return r.Subject
	case catalog.AuditLoss:
		if match := lossDetail.FindStringSubmatch(r.Detail); match != nil {
			return match[1]
		}
	}
	return ""
}

// PurgedVerb is how the event of a delete says that it also purges.
const PurgedVerb = "deleted and purged"

// PurgesPrefix reports whether an event records the purge of a prefix that it still names.
func PurgesPrefix(r catalog.AuditRow) bool {
	return r.Kind == "delete-prefix" && !IsPlaceholder(r.Subject) && strings.Contains(r.Detail, PurgedVerb)
}

// eventsOnStreams are the kinds of events whose subject can be a stream's name.
var eventsOnStreams = []string{"cursor-create", "cursor-delete", "cursor-reset", "delete", "delete-idle", "delete-kept", "delete-prefix", "purge-versions", "retention-rule", "trim"}

// EraseName returns an event with PurgedName in place of the stream or prefix that it is about, if that is purged.
func EraseName(r catalog.AuditRow, purged func(name string) bool) catalog.AuditRow {
	if slices.Contains(eventsOnStreams, r.Kind) && purged(r.Subject) {
		r.Detail = strings.ReplaceAll(r.Detail, strconv.Quote(r.Subject), PurgedName) // an error can quote it
		r.Subject = PurgedName
		return r
	}
	if purged(streamOf(r)) {
		return replaceStream(r, PurgedName)
	}
	return r
}

// TopicDeleteKind is the kind of the event of a topic's deletion.
const TopicDeleteKind = "topic-delete"

// eventsOnTopics are the kinds of events whose subject is a topic's name.
var eventsOnTopics = []string{"topic-create", "topic-change", TopicDeleteKind}

// EraseTopicName is EraseName for the events that are about a topic.
func EraseTopicName(r catalog.AuditRow, purged func(topic string) bool) catalog.AuditRow {
	if slices.Contains(eventsOnTopics, r.Kind) && purged(r.Subject) {
		r.Subject = PurgedName
	}
	return r
}

// replaceStream returns an event with a placeholder for the name that streamOf has found.
func replaceStream(r catalog.AuditRow, placeholder string) catalog.AuditRow {
	if r.Kind != catalog.AuditLoss {
		r.Subject = placeholder
		return r
	}
	name := streamOf(r)
	r.Subject = strings.Replace(r.Subject, segment.StreamPrefix(name), segment.ObjPrefix+placeholder+"/", 1)
	r.Detail = "stream " + placeholder + strings.TrimPrefix(r.Detail, "stream "+name)
	return r
}

// IsPlaceholder reports whether an event's subject stands for a name that was erased.
func IsPlaceholder(name string) bool { return name == PurgedName || name == forgottenName }

// eraseForgotten returns the events without the names that the catalog no longer has. The auditor
// replaces the journal after it has forgotten a stream, which therefore erases the name from events too.
func eraseForgotten(ctx context.Context, cat catalog.Catalog, events []Event, exists map[string]bool) ([]Event, error) {
	missing := missingNames{}
	for _, e := range events {
		if name := streamOf(e.row()); name != "" && !IsPlaceholder(name) && !exists[name] {
			missing[name] = missing[name] || e.Kind == "delete-prefix"
		}
	}
	for _, search := range []func(context.Context, catalog.Catalog) error{missing.findStreams, missing.findPrefixes, missing.findForced} {
		if len(missing) == 0 {
			return events, nil
		}
		if err := search(ctx, cat); err != nil {
			return nil, err
		}
	}
	events = slices.Clone(events)
	for i, e := range events {
		if _, erased := missing[streamOf(e.row())]; erased {
			events[i] = eventOf(replaceStream(e.row(), forgottenName))
		}
	}
	return events, nil
}

// missingNames maps each name to whether it is a prefix. Its methods remove those that they find.
type missingNames map[string]bool

func (m missingNames) findStreams(ctx context.Context, cat catalog.Catalog) error {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(m)), pageSize) {
		streams, err := cat.FindStreams(ctx, names)
		if err != nil {
			return err
		}
		for i := range streams {
			delete(m, streams[i].Name)
		}
	}
	return nil
}

// findPrefixes keeps a prefix only while a stream has it, because it may be a forgotten stream's whole name.
func (m missingNames) findPrefixes(ctx context.Context, cat catalog.Catalog) error {
	var following []catalog.Stream
	for _, prefix := range slices.Sorted(maps.Keys(m)) {
		if !m[prefix] {
			continue
		}
		for len(following) > 0 && following[0].Name < prefix {
			following = following[1:]
		}
		if len(following) == 0 {
			var err error
			following, err = cat.Streams(ctx, prefix, min(len(m), pageSize))
			if err != nil || len(following) == 0 {
				return err
			}
		}
		if strings.HasPrefix(following[0].Name, prefix) {
			delete(m, prefix)
		}
	}
	return nil
}

// findForced keeps the names of pending forced deletes, whose streams may exist only on a writer's disk.
func (m missingNames) findForced(ctx context.Context, cat catalog.Catalog) error {
	forced, err := stranded.ListForced(ctx, cat)
	if err != nil || len(forced) == 0 {
		return err
	}
	pending := map[stranded.Target]bool{}
	for i := range forced {
		if !forced[i].Purge {
			pending[forced[i].Target] = true
		}
	}
	maps.DeleteFunc(m, func(name string, _ bool) bool { return pending[stranded.Name(name)] || pending[stranded.Prefix(name)] })
	return nil
}
