package importer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// The kinds of errors that decide the exit code.
var (
	ErrUsage    = errors.New("invalid arguments")
	ErrTryAgain = errors.New("trying again may help")
)

// kindError adds a kind to an error without changing its text.
type kindError struct {
	error
	kind error
}

func (e kindError) Unwrap() []error { return []error{e.error, e.kind} }

func usageError(err error) error { return kindError{err, ErrUsage} }

func tryAgain(err error) error { return kindError{err, ErrTryAgain} }

// Temporary reports whether the same command may succeed later.
func Temporary(err error) bool {
	return errors.Is(err, ErrTryAgain) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, logcopy.ErrNoEvidence) || kafkaclient.Temporary(err)
}

// EventKind is part of the command's JSON output.
type EventKind string

// The kinds of events.
const (
	Copying    EventKind = "copying"
	Changed    EventKind = "changed"
	Progressed EventKind = "progress"
	CaughtUp   EventKind = "caught-up"
	Checking   EventKind = "checking"
	Finished   EventKind = "finished"
	Differs    EventKind = "difference"
	Compared   EventKind = "compared"
	Abandoned  EventKind = "abandoned"
	Dropped    EventKind = "dropped"
	CopiedACLs EventKind = "acls"
	Warning    EventKind = "warning"
	Failed     EventKind = "failed"
	Done       EventKind = "done"
)

// Event is one line of output. Its text can contain any bytes that a cluster sent.
type Event struct {
	Kind     EventKind `json:"event"`
	Topic    string    `json:"topic,omitempty"`
	Message  string    `json:"message,omitempty"`
	Progress *Progress `json:"progress,omitempty"`
	// Comparison is set for Compared.
	Comparison *Comparison `json:"comparison,omitempty"`
	// FailedTopics is set for CaughtUp and Progressed. These topics are not being copied.
	FailedTopics []string `json:"failed_topics,omitempty"`
}

// maxWarnings bounds the memory for recognising repeated warnings.
const maxWarnings = 20_000

type warningKey struct{ topic, message string }

// reporter passes on one event at a time, and each warning once.
type reporter struct {
	mu     sync.Mutex
	handle func(Event)
	warned map[warningKey]bool
}

func (r *reporter) report(kind EventKind, topic, message string) {
	r.send(Event{Kind: kind, Topic: topic, Message: message})
}

func (r *reporter) send(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Kind == Warning {
		key := warningKey{e.Topic, e.Message}
		if r.warned[key] {
			return
		}
		if r.warned == nil || len(r.warned) == maxWarnings {
			r.warned = map[warningKey]bool{}
		}
		r.warned[key] = true
	}
	r.handle(e)
}

// someOf lists the first few names.
func someOf(names []string) string {
	const most = 5
	if len(names) <= most {
		return printable.Name(strings.Join(names, ", "))
	}
	return fmt.Sprintf("%s and %d more", printable.Name(strings.Join(names[:most], ", ")), len(names)-most)
}
