package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

func TestBackupIsListedVerifiedRestoredAndPruned(t *testing.T) {
	site, dir := newRebuildSite(t, "", "bucket"), t.TempDir()
	vault := "file://" + dir + "/vault"
	onVault := func(command string, args ...string) result {
		return cli(t, "", with([]string{"backup", command, vault}, args...)...)
	}
	saved := cli(t, "", "backup", "run", "--store", site.store, "--to", vault)
	saved.want(t, exitOK)
	cli(t, "", "backup", "run", "--store", site.store, "--to", "file://"+dir).want(t, exitFailed, "other files")
	var list snapshotList
	stopOnError(t, json.Unmarshal([]byte(onVault("list", "--json").out), &list))
	id, finished := list.Snapshots[0].ID, finishedText(list.Snapshots[0].Finished)
	saved.want(t, exitOK, finished)
	onVault("list").want(t, exitOK, id, finished)
	onVault("verify", "--deep", "--at", finished).want(t, exitOK, id, "2 rows")
	onVault("verify", "--at", "1h").want(t, exitFailed, "backup list")
	onVault("prune").want(t, exitUsage, "--keep")
	onVault("prune", "--keep", "7d").want(t, exitOK, "1 snapshot")

	fresh := "standard=file://" + dir + "/fresh"
	onVault("restore", site.args()...).want(t, exitFailed, "--store")
	onVault("restore", "--dir", dir+"/vault/inside").want(t, exitFailed, "overlaps")
	onVault("restore", "--store", fresh, "--catalog", site.catalog).want(t, exitFailed, "--keep-id")
	onVault("restore", "--store", fresh, "--catalog", site.catalog, "--keep-id").want(t, exitUsage, "--yes")
	onVault("restore", "--dir", dir+"/new").want(t, exitOK, id, finished, "2 rows")
	cli(t, "", "cat", "a", "--dir", dir+"/new").want(t, exitOK, "row")

	slots, err := filepath.Glob(dir + "/vault/data/seg/*")
	stopOnError(t, err)
	stopOnError(t, os.Truncate(slots[0], 10))
	onVault("verify").want(t, exitDamage, "data/seg/")
	onVault("prune", "--keep", "7d").want(t, exitDamage, "--force")
	onVault("restore", "--dir", dir+"/rest").want(t, exitFailed, "data/seg/", "--skip-damaged")
	onVault("restore", "--dir", dir+"/rest", "--skip-damaged").want(t, exitDamage, "data/seg/", "exceptions")
}
