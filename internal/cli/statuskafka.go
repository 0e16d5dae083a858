package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/server/health"
)

// printKafka prints the addresses as bootstrap.servers takes them.
func (a *diagnoseCommands) printKafka(st *health.Status) {
	k := st.Kafka
	if k == nil {
		return
	}
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(a.out, "Kafka %s: %s\n", label, printable.Text(text))
		}
	}
	line("address", cmp.Or(strings.Join(k.Addresses, ","), "none, because no writer with --kafka has a lease"))
	line("external address", strings.Join(k.External, ","))
	line("entry address", strings.Join(st.EntryAddresses(), ","))
	line("topics", topicSummaryText(k))
}

func topicSummaryText(k *health.Kafka) string {
	if k.TopicCount == 0 {
		return "none; create one with strandline topics create NAME"
	}
	names, totals := strings.Join(k.Topics, ", "), countOf(k.TopicCount, "topic")+", "+countOf(k.PartitionCount, "partition")
	if more := k.TopicCount - len(k.Topics); more > 0 {
		return fmt.Sprintf("%s and %s more (%s); see strandline topics list", names, countText(int64(more)), totals)
	}
	return fmt.Sprintf("%s (%s)", names, totals)
}
