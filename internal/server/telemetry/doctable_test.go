package telemetry

import (
	"fmt"
	"strings"
)

// DocRow is a metric as docs/reference/telemetry.md has it.
func DocRow(m *Metric) string {
	labels := ""
	if len(m.Labels) > 0 {
		labels = "{" + strings.Join(m.Labels, ",") + "}"
	}
	meaning := m.Help
	if m.optional {
		meaning += " If configured."
	}
	if m.eventual {
		meaning += " After the first event."
	}
	return fmt.Sprintf("| `%s%s` | %s | %s |", m.Name, labels, m.Kind, meaning)
}

// docHeading returns the text before a group's rows, which names the commands that serve them.
func docHeading(g *Group) string {
	return fmt.Sprintf("### %s\n\nServed by: %s.\n\n| Metric | Type | Meaning |\n|---|---|---|\n", g.Title, strings.Join(g.From, ", "))
}

// DocTable is the whole of it.
func DocTable() string {
	var b strings.Builder
	for _, g := range Table() {
		b.WriteString(docHeading(&g))
		for i := range g.Metrics {
			b.WriteString(DocRow(&g.Metrics[i]))
			b.WriteByte('\n')
		}
		b.WriteByte('\n')
	}
	return b.String()
}
