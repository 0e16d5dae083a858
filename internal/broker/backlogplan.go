package broker

import (
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// BacklogPlan has the closed chains that precede one shard. Its consumers read them first.
//
// A stream's shard is one hash modulo each epoch's shard count. Chains are therefore connected by
// streams, directly or through the epochs between them, only if their shard numbers agree modulo
// the greatest common divisor of those counts. Reading all connected chains, oldest epoch first,
// delivers every stream in order.
type BacklogPlan struct {
	// Chains are in reading order. Within an epoch, the shard's own number comes first.
	Chains []catalog.ChainRow

	shard   segment.Shard
	open    []catalog.ChainRow
	modulus map[segment.Epoch]segment.Shard
}

// PlanBacklog plans chain c from all chain rows, sorted by epoch and shard. A shard that c's epoch no
// longer has is planned from the last epoch that had it.
func PlanBacklog(rows []catalog.ChainRow, c segment.Chain) BacklogPlan {
	epochs := map[segment.Epoch][]catalog.ChainRow{}
	for i := range rows {
		epochs[rows[i].Epoch] = append(epochs[rows[i].Epoch], rows[i])
	}
	p := BacklogPlan{shard: c.Shard, open: epochs[c.Epoch], modulus: map[segment.Epoch]segment.Shard{}}
	var modulus segment.Shard
	for e := c.Epoch; e > 0; e-- {
		count := segment.Shard(len(epochs[e]))
		if modulus == 0 && count <= c.Shard {
			continue
		}
		modulus = gcd(modulus, count)
		p.modulus[e] = gcd(modulus, segment.Shard(len(p.open)))
		var connected []catalog.ChainRow
		for _, row := range epochs[e] {
			switch {
			case e == c.Epoch || row.Shard%modulus != c.Shard%modulus:
			case row.Shard == c.Shard:
				connected = slices.Insert(connected, 0, row)
			default:
				connected = append(connected, row)
			}
		}
		p.Chains = append(connected, p.Chains...)
	}
	return p
}

func gcd(a, b segment.Shard) segment.Shard {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// cursorInChain returns a consumer's cursor in a chain and the number of rows after it.
func cursorInChain(row *catalog.ChainRow, name string) (cursor segment.Seq, lag uint64, exists bool) {
	i, exists := slices.BinarySearchFunc(row.Consumers, name, func(k segment.Consumer, name string) int { return strings.Compare(k.Name, name) })
	if !exists {
		return 0, 0, false
	}
	cursor = row.Consumers[i].Cursor
	return cursor, uint64(max(row.NextSeq, cursor+1) - cursor - 1), true
}

// Lag counts a consumer's unread rows. A chain that precedes several shards counts for one of
// them, so that the shards' lags add up.
func (p *BacklogPlan) Lag(name string) (total uint64) {
	for i := range p.Chains {
		row := &p.Chains[i]
		_, lag, _ := cursorInChain(row, name)
		if lag == 0 {
			continue
		}
		readers := append(p.OtherReaders(row.Chain, name), p.shard)
		counted := row.Shard % segment.Shard(max(len(p.open), 1))
		if !slices.Contains(readers, counted) {
			counted = slices.Min(readers)
		}
		if counted == p.shard {
			total += lag
		}
	}
	return total
}

// OtherReaders lists the other open shards that have the consumer and follow one of p.Chains.
func (p *BacklogPlan) OtherReaders(c segment.Chain, name string) (shards []segment.Shard) {
	for i := range p.open {
		row, m := &p.open[i], p.modulus[c.Epoch]
		if _, _, exists := cursorInChain(row, name); exists && row.Shard != p.shard && row.Shard%m == c.Shard%m {
			shards = append(shards, row.Shard)
		}
	}
	return shards
}
