package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

const noStandbyWarning = "Warning: PostgreSQL has no synchronous standby, so a database failover can lose mirrored rows.\n" +
	"Set synchronous_standby_names, unless the database's storage is replicated synchronously."

// mirrorReport is what mirror status prints with --json.
type mirrorReport struct {
	Enabled  bool `json:"enabled"`
	Draining bool `json:"draining"`
	// OpenShards accept mirrored rows. Any other shard does after its next upload.
	OpenShards int           `json:"open_shards"`
	Keys       int           `json:"keys"`
	Rows       uint64        `json:"rows"`
	Bytes      int64         `json:"bytes"`
	TableBytes int64         `json:"table_bytes"`
	NoStandby  bool          `json:"no_synchronous_standby,omitempty"`
	Shards     []mirrorShard `json:"shards"` // those with mirrored rows
}

type mirrorShard struct {
	Epoch  segment.Epoch `json:"epoch"`
	Shard  segment.Shard `json:"shard"`
	Rows   uint64        `json:"rows"`
	Bytes  int64         `json:"bytes"`
	Oldest time.Time     `json:"oldest"`
}

func mirrorReportOf(s *mirrortable.Status) mirrorReport {
	out := mirrorReport{Enabled: s.Enabled, Draining: s.Draining, Keys: len(s.Keys), TableBytes: s.TableBytes, NoStandby: s.NoStandby, Shards: []mirrorShard{}}
	for _, gate := range s.Gates {
		if gate.Term != 0 {
			out.OpenShards++
		}
	}
	for _, b := range mirror.Backlogs(s) {
		out.Rows, out.Bytes = out.Rows+b.Rows, out.Bytes+b.Bytes
		out.Shards = append(out.Shards, mirrorShard{b.Chain.Epoch, b.Chain.Shard, b.Rows, b.Bytes, b.Oldest.UTC()})
	}
	return out
}

func (a *configureCommands) showMirror(_ context.Context, r *mirrorRun) error {
	report := mirrorReportOf(&r.status)
	switch {
	case a.json:
		return a.printJSON(report)
	case r.unsupported:
		return printResult(a.app, report, "The mirror is disabled: it needs a PostgreSQL catalog. Appends with ack=mirrored wait for the bucket.")
	case !report.Enabled:
		return printResult(a.app, report, "The mirror is disabled. Appends with ack=mirrored wait for the bucket; see strandline mirror enable.")
	case report.Draining:
		fmt.Fprintln(a.out, "The mirror is being disabled, and mirrored appends wait for the bucket. Run strandline mirror disable to finish.")
	default:
		fmt.Fprintf(a.out, "The mirror is enabled, and accepts the rows of %s. Any other shard joins after its next upload.\n", countOf(report.OpenShards, "shard"))
	}
	fmt.Fprintf(a.out, "It holds %s (%s) and has %s.\n", countOf(report.Rows, "unpublished row"), bytesText(report.Bytes), countOf(report.Keys, "encryption key"))
	fmt.Fprintf(a.out, "Its table takes %s, including reusable space.\n", bytesText(report.TableBytes))
	if report.NoStandby {
		fmt.Fprintln(a.out, noStandbyWarning)
	}
	if len(report.Shards) == 0 {
		return nil
	}
	rows := [][]string{{"EPOCH", "SHARD", "ROWS", "SIZE", "AGE"}}
	for _, s := range report.Shards {
		rows = append(rows, []string{num(s.Epoch), num(s.Shard), num(s.Rows), bytesText(s.Bytes), max(0, r.status.Now.Sub(s.Oldest)).Round(time.Second).String()})
	}
	return table(a.out, rows)
}
