package served

// These bound a standard fleet. The size limit of its plan, 20 MiB, keeps a real one below maxBytes and maxItems.
const (
	maxBytes     = 28 << 20
	maxItems     = 1 << 20
	maxValues    = 500_000
	maxAllRoutes = 50_000
)

// Limits bound the input of Load, and thus its memory.
type Limits struct {
	// Bytes is the size of all files.
	Bytes int
	// items are lines, routes in a table, and words of the crt-list. values are those of JSON in the outcomes.
	items, values int
	// routes is the number of routes that all entries together list.
	routes int
}

// Standard and Large are the limits for fleets of those capacities.
var (
	Standard = Limits{Bytes: maxBytes, items: maxItems, values: maxValues, routes: maxAllRoutes}
	Large    = Limits{Bytes: maxBytes * 5 / 2, items: maxItems * 5 / 2, values: maxValues * 5 / 2, routes: maxAllRoutes * 5 / 2}
)
