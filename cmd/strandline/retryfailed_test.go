package main

import (
	"path/filepath"
	"testing"
)

func TestAuditorOnceFailsUntilCompactionSucceeds(t *testing.T) {
	dir := t.TempDir()
	appendOnce(t, "one", "--dir", dir)
	once := []string{"auditor", "--once", "--linger", "0s", "--settle-age", "0s", "--duty", "settle", "--dir", dir}
	restore := damageSlots(t, filepath.Join(dir, "bucket"))
	for range 2 {
		cli(t, "", once...).want(t, exitDamage, "Orders")
	}
	restore()
	cli(t, "", once...).want(t, exitOK, "slots resolved")
}
