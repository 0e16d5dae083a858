package topics

import (
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestUndeleteGapsAreNotRecords(t *testing.T) {
	for name, c := range map[string]struct{ offsets, bytes, want int64 }{
		"two undeletes":     {2*topic.LossGap + 7, 700, 7},
		"a large partition": {topic.LossGap + 7, 100 * topic.LossGap, topic.LossGap + 7},
		"not uploaded yet":  {7, 0, 7},
	} {
		p := PartitionStatus{Records: c.offsets, Bytes: c.bytes}
		p.omitUndeleteGaps()
		if p.Records != c.want {
			t.Errorf("%s: got %d records, want %d", name, p.Records, c.want)
		}
	}
}
