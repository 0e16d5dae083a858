// Package exportsource reads the rows of many streams that an export does not have yet.
//
// A read notes the end of every chain, lists the selected streams, reports the rows that were removed
// before they were exported, and then scans each chain up to the noted end. It writes nothing, and
// needs no writer. It reads only published rows, because a failover can give the position of any
// other row to a different one.
//
// A Cursor has one position for each chain, and one for each stream that differs from its chain. A
// scan silently omits trimmed rows, so a chain's position moves only after its streams were checked
// for trims once more.
//
// A Split assigns each row to one of several processes, by its stream and sequence number alone.
package exportsource
