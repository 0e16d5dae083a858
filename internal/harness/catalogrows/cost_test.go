//go:build unix

package catalogrows

import (
	"crypto/rand"
	"strconv"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// BenchmarkTenYears measures the permanent rows of a weekly database restart, a quarterly reshard
// and a daily restart of all writers, with 16 shards. It times a listing of the chains afterwards.
func BenchmarkTenYears(b *testing.B) {
	const restarts, epochs, shards, termsPerChain = 520, 40, 16, 180
	d := openDatabase(b)
	restartBytes := d.growth(func() {
		for range restarts {
			d.voidEveryLane()
		}
	})
	reshardBytes := d.growth(func() {
		for e := range segment.Epoch(epochs) {
			d.addEpoch(e+1, shards)
		}
		d.addChainRecords()
	})
	termBytes := d.growth(func() {
		d.exec("INSERT INTO term SELECT epoch, shard, n + 1, owner, n, n, n FROM chain, generate_series(1, " + strconv.Itoa(termsPerChain) + ") n ORDER BY epoch, n")
	})
	for b.Loop() {
		_, err := d.catalog.Chains(b.Context())
		d.must(err)
	}
	b.ReportMetric(restartBytes/(restarts*txn.Lanes), "B/void-range")
	b.ReportMetric(reshardBytes/(epochs*shards), "B/chain")
	b.ReportMetric(termBytes/(epochs*shards*termsPerChain), "B/term")
}

// growth returns by how many bytes fill enlarges the tables and their indexes.
func (d *database) growth(fill func()) (bytes float64) {
	before, err := d.schema.SizesKiB(d.Context())
	d.must(err)
	fill()
	after, err := d.schema.SizesKiB(d.Context())
	d.must(err)
	for table := range after {
		bytes += float64((after[table] - before[table]) << 10)
	}
	return bytes
}

func (d *database) voidEveryLane() {
	heads, err := txn.ReadHeads(d.Context(), d.catalog)
	d.must(err)
	var changes []catalog.StateChange
	for _, head := range heads.Lanes {
		u := txn.NewUpdate(d.catalog, head, time.Now())
		u.Jump(0)
		changes = append(changes, u.Changes()...)
	}
	d.put(changes...)
}

// addChainRecords stores incompressible values of about the sizes that three months at 1,000 rows per second leave.
func (d *database) addChainRecords() {
	d.exec("INSERT INTO mirror_gate SELECT epoch, shard, term, next_seq FROM chain ON CONFLICT DO NOTHING")
	chains, err := d.catalog.Chains(d.Context())
	d.must(err)
	for _, row := range chains {
		for family, size := range map[string]int{statetable.Arrivals: 9_000, statetable.Clean: 130, statetable.Expiry: 130} {
			value := make([]byte, size)
			_, err := rand.Read(value)
			d.must(err)
			d.put(catalog.StateChange{Key: family + row.Chain.String(), Value: value})
		}
	}
}
