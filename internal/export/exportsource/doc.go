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
// A Remote runs the same read on a server; see Serve. It sends its cursor with each request, so the
// server keeps no state.
//
// Several processes can each read one part. A row's part depends only on the query, the name of its
// stream and the number of shards in its epoch.
package exportsource
