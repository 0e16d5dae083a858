package logcopy

import (
	"context"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// Verdict is the result of comparing one partition in full. It is part of the command's JSON output.
type Verdict struct {
	Partition int32 `json:"partition"`
	// The offsets from From up to, but not including, To were compared.
	From  int64 `json:"from_offset"`
	To    int64 `json:"to_offset"`
	Equal int64 `json:"equal_records"`
	// These count the offsets before From that only one cluster has deleted.
	DeletedInSource int64 `json:"offsets_deleted_in_source,omitempty"`
	DeletedInTarget int64 `json:"offsets_deleted_in_target,omitempty"`
	// NotCopied counts the source's offsets after the end of an import that is still copying.
	NotCopied   int64        `json:"offsets_not_copied_yet,omitempty"`
	Differences []Difference `json:"differences,omitempty"`
}

// Verify compares a partition with all that the source still has. It only reads, and the topic need
// not have been added. After an error, the verdict has the differences that were certain by then.
func (c *Copier) Verify(ctx context.Context, spec Topic, index int32) (Verdict, error) {
	v := Verdict{Partition: index}
	spec.DeleteRetention = 0 // it may have been changed since, so any tombstone can have expired
	logs := logPair{spec: spec, found: differences{}, onFetch: func() {}}
	key := partitionKey{spec.Name, index}
	logs.source = c.newLeader(c.source, route{partitionKey: spec.sourceKey(index), id: spec.SourceID}, ErrSourceChanged)
	logs.target = c.newLeader(c.target.cluster, route{partitionKey: key}, ErrTargetDeleted)
	logs.source.compacted = spec.Compacted
	logs = logs.patient()
	source, target := logs.source, logs.target
	for _, l := range []*leader{target, source} {
		if err := l.retry(ctx, func() error { return l.loadBounds(ctx) }); err != nil {
			return v, err
		}
	}
	v.To = source.end
	if spec.State.Phase == importwire.Copying {
		v.To = min(source.end, target.end)
		v.NotCopied = source.end - v.To
	}
	var err error
	v.Equal, err = c.compare(ctx, logs, 0, v.To)
	v.From = min(max(source.start, target.start), v.To)
	v.DeletedInSource, v.DeletedInTarget = max(v.From-target.start, 0), max(v.From-source.start, 0)
	v.Differences = logs.found.sorted()
	return v, err
}
