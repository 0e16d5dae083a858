//go:build !unix

package node

func shareDir(string) (release func() error) { return func() error { return nil } }

func dirIsShared(string) bool { return false }
