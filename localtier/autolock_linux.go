package localtier

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/strandline/strandline/segment"
)

// lockID names the lock file of an automatic writer by kernel, device and inode, or is empty.
// Whoever holds that lock knows that an earlier holder has stopped.
func lockID(o Options) string {
	if o.Config.WAL.FS != nil {
		return ""
	}
	var file syscall.Stat_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if boot = bytes.TrimSpace(boot); err != nil || len(boot) == 0 || syscall.Stat(filepath.Join(o.Dir, segment.LockFile), &file) != nil {
		return ""
	}
	return fmt.Sprintf("%s/%d/%d", boot, file.Dev, file.Ino)
}
