package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/rowformat"
)

// In half of the runs with erasures, rows are JSON, and requests name them by the field "row". Each
// row has the next one's value in another field, which is no match. Some have their own value in
// upper case, so they are uncertain: they must be reported and kept.

const (
	uncertainEvery = 6
	uncertainStart = `{"row":"R`
)

// erasesByField excludes compacted topics, whose tombstones have no fields.
func (c *Config) erasesByField() bool { return c.erases && !c.cleans() && c.Seed%41%2 == 0 }

// payload returns the bytes of the row with a number.
func (c *Config) payload(n uint64, size int) string {
	text := payloadOf(n, size)
	if !c.erasesByField() {
		return text
	}
	letter := "r"
	if n%uncertainEvery == 0 {
		letter = "R"
	}
	return fmt.Sprintf(`{"row":"%s%d","next":"r%d","text":%q}`, letter, n, n+1, text)
}

func (r *record) isUncertain() bool { return strings.HasPrefix(r.payload, uncertainStart) }

func (q *erasureRequest) criteria() (c rowformat.Criteria) {
	var values []string
	for _, r := range slices.Concat(q.rows, q.uncertain) {
		var fields struct{ Row string }
		if json.Unmarshal([]byte(r.payload), &fields) == nil {
			values = append(values, strings.ToLower(fields.Row))
			continue
		}
		c.Contains = append(c.Contains, r.payload[:len("row ")+strings.IndexByte(r.payload[len("row "):], ' ')+1])
		c.Substring = true // so that the last space counts, and row 1 is not a part of row 12
	}
	if len(values) > 0 {
		c.Where = map[string][]string{"row": values}
	}
	c.Combine = rowformat.Any
	return c
}

// reportedUncertain checks that a request which leaves an uncertain row in the log has said so.
// It applies to plain streams, in runs whose catalog keeps its commits.
func (k *checker) reportedUncertain(q *erasureRequest, result erasureResult) {
	if cfg := &k.sim.cfg; cfg.topics || cfg.Rollback || cfg.Drop || result.Unchecked > 0 {
		return
	}
	k.sim.cat.View(func(v memory.View) {
		for _, r := range q.uncertain {
			if r.keptItsPosition() && k.isLive(v, r.stream, r.in, r.position()) {
				k.violated(ruleErasedRead, "an erasure of %q did not report the uncertain row at %s of %q", q.stream, r.position(), r.stream)
			}
		}
	})
}
