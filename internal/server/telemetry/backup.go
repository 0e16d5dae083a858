package telemetry

import "time"

// BackupStats describes the rounds of a backup, and its newest snapshot.
type BackupStats struct {
	Succeeded, Failed          int64
	CopiedObjects, CopiedBytes int64
	LastPrune                  time.Time // zero if unknown

	Began            time.Time // zero if no snapshot is known
	CompleteAsOf     time.Time
	Objects, Damaged int
	Bytes            int64
}

func backupTable() []Metric {
	return []Metric{
		{Name: "strandline_backup_newest_snapshot_timestamp_seconds", Kind: Gauge, Unit: Seconds, Help: "When the newest snapshot began, as Unix time, or 0 if none is known. Incomplete snapshots do not count. After a restart it is read from the destination."},
		{Name: "strandline_backup_complete_timestamp_seconds", Kind: Gauge, Unit: Seconds, Help: "The moment before which that snapshot has every acknowledged row, as Unix time, or 0 if unknown. It lags while rows may be only in the mirror."},
		{Name: "strandline_backup_last_prune_timestamp_seconds", Kind: Gauge, Unit: Seconds, Help: "When a prune last finished or, if none has, when the oldest snapshot began, as Unix time. It is read after each successful round, and is 0 before the first."},
		{Name: "strandline_backup_rounds_total", Kind: Counter, Unit: None, Labels: []string{"outcome"}, Help: "Backup rounds by outcome (ok, failed)."},
		{Name: "strandline_backup_copied_objects_total", Kind: Counter, Unit: None, Help: "Objects copied to the destination."},
		{Name: "strandline_backup_copied_bytes_total", Kind: Counter, Unit: Bytes, Help: "Bytes transferred to the destination, without those that it copied from its own objects."},
		{Name: "strandline_backup_snapshot_objects", Kind: Gauge, Unit: None, Help: "Objects in the newest snapshot."},
		{Name: "strandline_backup_snapshot_bytes", Kind: Gauge, Unit: Bytes, Help: "Size of the objects in the newest snapshot."},
		{Name: "strandline_backup_damaged_objects", Kind: Gauge, Unit: None, Help: "Objects of the newest snapshot that were corrupt in the source."},
	}
}

func (src *Sources) observeBackup(s sink) {
	if src.Backup == nil {
		return
	}
	stats := src.Backup()
	s.put("strandline_backup_newest_snapshot_timestamp_seconds", float64(max(stats.Began.Unix(), 0)))
	s.put("strandline_backup_complete_timestamp_seconds", float64(max(stats.CompleteAsOf.Unix(), 0)))
	s.put("strandline_backup_last_prune_timestamp_seconds", float64(max(stats.LastPrune.Unix(), 0)))
	s.put("strandline_backup_rounds_total", float64(stats.Succeeded), "ok")
	s.put("strandline_backup_rounds_total", float64(stats.Failed), "failed")
	s.put("strandline_backup_copied_objects_total", float64(stats.CopiedObjects))
	s.put("strandline_backup_copied_bytes_total", float64(stats.CopiedBytes))
	s.put("strandline_backup_snapshot_objects", float64(stats.Objects))
	s.put("strandline_backup_snapshot_bytes", float64(stats.Bytes))
	s.put("strandline_backup_damaged_objects", float64(stats.Damaged))
}
