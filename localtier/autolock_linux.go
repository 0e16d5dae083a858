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
	return kernelFileID(filepath.Join(o.Dir, segment.LockFile))
}

// kernelFileID names a file or directory by boot, device and inode, or is empty.
func kernelFileID(path string) string {
	var file syscall.Stat_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if boot = bytes.TrimSpace(boot); err != nil || len(boot) == 0 || syscall.Stat(path, &file) != nil {
		return ""
	}
	return fmt.Sprintf("%s/%d/%d", boot, file.Dev, file.Ino)
}
