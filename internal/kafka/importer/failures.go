package importer

import (
	"slices"
	"sync"
)

// failures shares the topics that an error keeps from being copied with the progress reports.
type failures struct {
	mu        sync.Mutex
	permanent []string
	unstarted []string // the next refresh tries these again
}

func (f *failures) add(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.permanent = append(f.permanent, name)
}

func (f *failures) setUnstarted(names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unstarted = names
}

func (f *failures) names() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	names := slices.Concat(f.permanent, f.unstarted)
	slices.Sort(names)
	return slices.Compact(names)
}
