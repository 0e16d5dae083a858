package sim

import (
	"hash/fnv"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// stacks caches what is known about each call stack, by a hash of its program counters.
var stacks sync.Map // uint64 -> *callStack

type callStack struct {
	functions []string
	site      uint64
	inline    bool
}

// The parameters of the 64-bit FNV hash.
const (
	fnvOffset = 14695981039346656037
	fnvPrime  = 1099511628211
)

// caller names the stack by its functions, whatever the compiler inlined.
func caller() (site uint64, inline bool) {
	var pcs [64]uintptr
	s := stackOf(pcs[:runtime.Callers(3, pcs[:])])
	return s.site, s.inline
}

// calledFrom reports whether a function whose name ends in suffix is on the stack.
func calledFrom(suffix string) bool {
	var pcs [128]uintptr
	return stackOf(pcs[:runtime.Callers(2, pcs[:])]).has(suffix)
}

func (s *callStack) has(suffix string) bool {
	return slices.ContainsFunc(s.functions, func(function string) bool { return strings.HasSuffix(function, suffix) })
}

func stackOf(pcs []uintptr) *callStack {
	key := uint64(fnvOffset)
	for _, pc := range pcs {
		key = (key ^ uint64(pc)) * fnvPrime
	}
	if s, ok := stacks.Load(key); ok {
		return s.(*callStack)
	}
	s := &callStack{site: fnvOffset}
	for _, pc := range pcs {
		s.add(pc)
	}
	stacks.Store(key, s)
	return s
}

// add takes a result of runtime.Callers, which gives inlined calls their own entries.
func (s *callStack) add(pc uintptr) {
	f, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	h := fnv.New64a()
	if !strings.HasPrefix(f.Function, "github.com/strandline/strandline/internal/catalog/verbs.") {
		_, _ = h.Write([]byte(f.Function))
	}
	s.functions = append(s.functions, f.Function)
	s.site = (s.site ^ h.Sum64()) * fnvPrime
	s.inline = s.inline || holdsLock(f.Function)
}

// holdsLock names the functions that hold a mutex over a call, on which other goroutines
// of their process may wait: a goroutine that waits for a mutex is not at rest for
// synctest, so such a call is decided on at once and never parks.
func holdsLock(function string) bool {
	return strings.Contains(function, "/settle.(*lease).") || strings.Contains(function, "/localtier.(*shardLog).raise")
}
