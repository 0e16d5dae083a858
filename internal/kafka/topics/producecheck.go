package topics

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// maxRefusedRecords bounds the memory of a RecordError.
const maxRefusedRecords = 100

// ErrTimestamp refuses a record for its timestamp.
var ErrTimestamp = errors.New("the timestamp is out of range")

// RecordError refuses a batch for some of its records.
type RecordError struct {
	Topic   string
	Records []int32 // the first of them, by index
	Causes  []error // ErrTimestamp or topic.ErrNoKey for each
}

func (e *RecordError) Unwrap() []error { return e.Causes }

func (e *RecordError) Error() string {
	if i := slices.Index(e.Causes, ErrTimestamp); i >= 0 {
		return fmt.Sprintf("the timestamp of record %d is out of range; use Unix milliseconds within %s and %s of topic %q",
			e.Records[i], timeBeforeConfig, timeAfterConfig, e.Topic)
	}
	return fmt.Sprintf("record %d has no key, but topic %q is compacted; give every record a key", e.Records[0], e.Topic)
}

// checkRecords checks keys and timestamps. With LogAppendTime, it marks the records in place of the latter.
func (o overrides) checkRecords(name string, records []topic.Record, now time.Time) error {
	before, after := o.timeLimits()
	appendTime, needsKey := o[timeTypeConfig] == logAppendTime, o.compacts()
	var refused []int32
	var causes []error
	for i := 0; i < len(records) && len(refused) < maxRefusedRecords; i++ {
		r := &records[i]
		r.AppendTime = appendTime
		ahead := r.Timestamp() - now.UnixMilli() // it overflows as in Kafka
		switch {
		case needsKey && r.Key == nil:
			refused, causes = append(refused, int32(i)), append(causes, topic.ErrNoKey)
		case appendTime || r.Time == topic.NoTimestamp:
		case ahead > after || -ahead > before:
			refused, causes = append(refused, int32(i)), append(causes, ErrTimestamp)
		}
	}
	if refused != nil {
		return &RecordError{name, refused, causes}
	}
	return nil
}
