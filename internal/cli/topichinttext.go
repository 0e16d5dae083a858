package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/settings"
)

// text explains the mistake, and ends with a command for the topic.
func (h *topicHint) text(found topics.Namesake) string {
	object := fmt.Sprintf("the separate stream %q", h.given)
	if h.byPrefix {
		object = "streams with that prefix"
	}
	purpose, words := h.suggestion(found)
	words = append(words, h.typedFlags("config", "server", "dir", "catalog", "catalog-schema", "store", "token-from", "ca", "client-cert", "client-key", "allow-plain-token")...)
	return fmt.Sprintf("%q is a Kafka topic, but %s applies only to %s. %s:\n  strandline %s", h.name, pathOf(h.cmd), object, purpose, strings.Join(words, " "))
}

// suggestion returns words that are quoted for a shell.
func (h *topicHint) suggestion(found topics.Namesake) (purpose string, words []string) {
	command, partition := pathOf(h.cmd), shellWord(found.Stream)
	all := shellWord(strings.TrimRight(found.Stream, "0123456789"))
	describe := []string{"topics describe", h.name}
	needsOnePartition := !h.byPrefix && len(h.typedFlags("follow", "tail")) > 0
	switch {
	case command == "rm":
		return "The topic's records are not deleted. To delete the topic permanently", []string{"topics delete", h.name}
	case command == "trim":
		return "The topic's records are not deleted. To list its partitions' streams, which you can trim", describe
	case command == "retention set":
		return "To set the topic's retention", append([]string{"topics alter", h.name}, h.typedFlags("age")...)
	case command == "retention rm":
		return "To reset the topic's retention", []string{"topics alter", h.name, "--reset retention.ms"}
	case command == "append" && found.Compacted:
		return "The topic is compacted, so send records with keys from a Kafka producer. To see its brokers", describe
	case command == "append":
		return "Kafka consumers will not see these rows. To append to a partition", append([]string{command, partition}, h.typedFlags("file", "format", "time-field", "ack")...)
	case command == "streams":
		return "To list the topic's streams", []string{"streams --prefix", all}
	case command == "explain":
		return "To explain a partition's last record", []string{command, partition, "last"}
	case command == "cat" && !needsOnePartition:
		return "To read the topic", append([]string{"cat --prefix", all}, h.typedFlags("since", "until", "limit")...)
	}
	words = []string{command, partition}
	for _, arg := range h.args[1:] {
		words = append(words, shellWord(arg))
	}
	return "Name a partition that has records, for example", append(words, h.typedFlags("name", "follow", "tail", "lines", "to")...)
}

// typedFlags repeats those of some flags that are on the command line. A value with a secret becomes a placeholder.
func (h *topicHint) typedFlags(names ...string) (words []string) {
	for _, name := range names {
		f := h.cmd.Flag(name)
		if f == nil || !f.Changed {
			continue
		}
		if onCommandLine := name == "config" || h.app.typed(h.cmd, name); !onCommandLine {
			continue
		}
		for _, value := range flagValues(f) {
			if settings.Shown(value) != value {
				value = "SAME_AS_BEFORE"
			}
			words = append(words, "--"+name+"="+shellWord(value))
		}
	}
	return words
}

var plainShellWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

func shellWord(text string) string {
	if plainShellWord.MatchString(text) {
		return text
	}
	if printable.Name(text) != text { // it must stay on one line
		return "$'" + printable.Name(strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(text)) + "'"
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
