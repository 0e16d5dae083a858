package importwire

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Config is the topic config whose value is a State.
const Config = "strandline.import"

const maxSourceBytes = 256

// Phase is how far a topic's import is.
type Phase string

// Only an importer writes to a topic that is Copying. The other phases are final.
const (
	Copying   Phase = "copying"
	Finished  Phase = "finished"
	Abandoned Phase = "abandoned"
)

// State is a topic's import. The zero value means that it had none.
type State struct {
	Phase Phase `json:"phase"`
	// Source identifies the copied topic, in printable ASCII without spaces.
	Source string `json:"source"`
	// Started is set by the server, which ignores it in requests.
	Started time.Time `json:"started,omitzero"`
}

// String returns the value of Config.
func (s State) String() string {
	text := string(s.Phase) + " " + s.Source
	if s.Started.IsZero() {
		return text
	}
	return text + " " + s.Started.UTC().Format(time.RFC3339)
}

// ParseState is the inverse of String.
func ParseState(text string) (State, error) {
	phase, rest, _ := strings.Cut(text, " ")
	source, started, hasTime := strings.Cut(rest, " ")
	s := State{Phase: Phase(phase), Source: source}
	var err error
	if hasTime {
		s.Started, err = time.Parse("2006-01-02T15:04:05Z", started)
	}
	if err != nil || !slices.Contains([]Phase{Copying, Finished, Abandoned}, s.Phase) {
		return State{}, fmt.Errorf("%s=%.64q is not the state of an import; change it with strandline topics import", Config, text)
	}
	return s, checkSource(source)
}

func checkSource(source string) error {
	unprintable := strings.ContainsFunc(source, func(r rune) bool { return r <= ' ' || r > '~' })
	if source == "" || len(source) > maxSourceBytes || unprintable {
		return fmt.Errorf("the source of an import must be 1 to %d printable ASCII characters, not %.64q", maxSourceBytes, source)
	}
	return nil
}
