package topics

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/state/topic"
)

// maxRefusedRecords bounds the memory of a TimestampError.
const maxRefusedRecords = 100

// TimestampError refuses a batch for the timestamps of some records.
type TimestampError struct {
	Topic   string
	Records []int32 // the first of them, by index
}

func (e *TimestampError) Error() string {
	return fmt.Sprintf("the timestamp of record %d is out of range; use Unix milliseconds before the year 2262, within %s and %s of topic %q",
		e.Records[0], timeBeforeConfig, timeAfterConfig, e.Topic)
}

// applyTimes marks the records of a topic with LogAppendTime, and checks those of any other.
func (o overrides) applyTimes(name string, records []topic.Record, now time.Time) error {
	before, after := o.timeLimits()
	appendTime := o[timeTypeConfig] == logAppendTime
	var refused []int32
	for i := 0; i < len(records) && len(refused) < maxRefusedRecords; i++ {
		r := &records[i]
		if r.AppendTime = appendTime; appendTime || r.Time == topic.NoTimestamp {
			continue
		}
		if ahead := r.Time/int64(time.Millisecond) - now.UnixMilli(); r.Time == topic.InvalidTime || ahead > after || -ahead > before {
			refused = append(refused, int32(i))
		}
	}
	if refused != nil {
		return &TimestampError{name, refused}
	}
	return nil
}
