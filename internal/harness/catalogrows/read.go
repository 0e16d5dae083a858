//go:build unix

package catalogrows

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// columns selects the fields of tables. The rows of any other table are only counted.
var columns = map[string][]string{
	"audit":  {"kind", "subject"},
	"chain":  {"epoch", "shard", "term", "trimmed"},
	"intent": {"key", "state", "changed"},
	"marker": {"duty", "id", "due"},
	"object": {"key"},
	"slot":   {"epoch", "shard", "id", "bytes"},
	"state":  {"key", "value", "updated"},
}

// tables is a snapshot as it is stored. Times count from the Unix epoch, by the catalog's clock.
type tables struct {
	Audit []struct{ Kind, Subject string }
	Chain []struct {
		chainColumns
		Term    int64
		Trimmed segment.ID
	}
	Intent []struct {
		Key     string
		State   catalog.IntentState
		Changed time.Duration
	}
	Marker []struct {
		Duty catalog.Duty
		ID   string
		Due  time.Duration
	}
	Object []struct{ Key string }
	Slot   []struct {
		chainColumns
		ID    segment.ID
		Bytes int64
	}
	State []struct {
		Key, Value bytea
		Updated    time.Duration
	}

	now time.Duration
}

type chainColumns struct {
	Epoch segment.Epoch
	Shard segment.Shard
}

// bytea is a binary column.
type bytea string

// UnmarshalText decodes PostgreSQL's hexadecimal format.
func (b *bytea) UnmarshalText(text []byte) error {
	raw, err := hex.DecodeString(strings.TrimPrefix(string(text), `\x`))
	*b = bytea(raw)
	return err
}

// Read takes a census of every table in a schema.
func Read(ctx context.Context, schema pgserver.Schema) (*Census, error) {
	snapshot, err := schema.Snapshot(ctx, columns)
	if err != nil {
		return nil, err
	}
	t := &tables{now: time.Duration(snapshot.At.UnixNano())}
	if err := json.Unmarshal(snapshot.JSON, t); err != nil {
		return nil, fmt.Errorf("decode the catalog's rows: %w", err)
	}
	c := &Census{Rows: map[Kind][]Row{}}
	for table, n := range snapshot.Counts {
		if columns[table] == nil {
			c.Rows[Kind(table)] = make([]Row, n)
		}
	}
	for _, event := range t.Audit {
		c.add("audit", Row{Key: event.Kind + " " + event.Subject})
	}
	for _, object := range t.Object {
		c.add("object", Row{Key: object.Key})
	}
	c.addChainsAndSlots(t)
	c.addIntentsAndMarkers(t)
	return c, c.addState(t)
}

func (c *Census) add(k Kind, r Row) { c.Rows[k] = append(c.Rows[k], r) }

func (c *Census) addChainsAndSlots(t *tables) {
	trimmed := map[chainColumns]segment.ID{}
	for _, row := range t.Chain {
		trimmed[row.chainColumns] = row.Trimmed
		c.add("chain", Row{Key: segment.Chain(row.chainColumns).String(), Amount: row.Term})
	}
	for _, slot := range t.Slot {
		kind := Kind("slot")
		if slot.ID < trimmed[slot.chainColumns] {
			kind = trimmedSlots
		}
		c.add(kind, Row{Key: segment.SlotKey(segment.Chain(slot.chainColumns), slot.ID), Amount: slot.Bytes})
	}
}

func (c *Census) addIntentsAndMarkers(t *tables) {
	burned := map[string]*Row{}
	for _, intent := range t.Intent {
		row := Row{Key: intent.Key, Age: t.now - intent.Changed}
		if intent.State == catalog.IntentBurned {
			burned[intent.Key] = &row
		} else {
			c.add("intent", row)
		}
	}
	for _, m := range t.Marker {
		intent := burned[m.ID]
		switch {
		case m.Duty == catalog.DutyOrphan && intent != nil:
			intent.Lifetime = new(intent.Age + m.Due - t.now)
			c.add(lateChecks, *intent)
		case m.Duty == catalog.DutySweep && m.ID == "buckets":
			c.add("marker bucket-sweep", Row{Key: m.ID})
		default:
			c.add(Kind("marker "+m.Duty), Row{Key: m.ID})
		}
	}
	for _, row := range burned {
		c.add(burnedIntents, *row)
	}
}

func (c *Census) addState(t *tables) error {
	for _, record := range t.State {
		row := Row{Key: string(record.Key), Age: t.now - record.Updated}
		var hidden txn.Range
		if strings.HasPrefix(row.Key, txn.RangeKeys) {
			if err := json.Unmarshal([]byte(record.Value), &hidden); err != nil {
				return fmt.Errorf("decode the state record %q: %w", row.Key, err)
			}
		}
		switch {
		case row.Key == "": // the version of the latest delete, which is not a record
		case !hidden.Void:
			c.add(stateKind(row.Key), row)
		case hidden.First == hidden.Last:
			c.add(voidAborts, row)
		default:
			c.add(voidRanges, row)
		}
	}
	return nil
}
