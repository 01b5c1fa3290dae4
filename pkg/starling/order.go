package starling

// Order is a lifecycle operation that a deployment performs on the app's current release. A deployment without an
// order rolls out a release, which also starts a stopped app.
type Order string

// Values of Order.
const (
	OrderRestart Order = "restart" // restart the release on every machine
	OrderStop    Order = "stop"    // stop the app on all machines
	OrderStart   Order = "start"   // undo a stop
	OrderDelete  Order = "delete"  // stop the app on all machines, then delete it

	// OrderCatchUp runs the region hooks that a region missed while it was away. Only servers submit it.
	OrderCatchUp Order = "catch_up"
)

// StoppedTargets is the selector of a stopped app. It matches no machine in any version of Starling, because no name
// begins with a dash.
const StoppedTargets = "name == -stopped-"

// Stopped reports whether the goal's app is stopped.
func (g *Goal) Stopped() bool { return g.Deploy.Targets == StoppedTargets }

// Check rejects options that do not apply to the order.
func (o *OrderOptions) Check(order Order) error {
	switch {
	case o.Queue && order != OrderStop:
		return Invalidf("queue", "only applies to stop, not to %s", order)
	case order == OrderDelete:
	case o.Force:
		return Invalidf("force", "only applies to delete, not to %s", order)
	case o.Data:
		return Invalidf("data", "only applies to delete, not to %s", order)
	}
	return nil
}

// OrderOptions holds the options of an Order.
type OrderOptions struct {
	AtOnce bool `json:"at_once,omitempty" doc:"Apply to all machines at once instead of in the waves of the app's strategy"`
	Force  bool `json:"force,omitempty" doc:"Delete the app even if it has an unfinished deployment, which is cancelled"`
	Data   bool `json:"data,omitempty" doc:"When deleting the app, also delete the contents of its data directory on its machines"`
	Queue  bool `json:"queue,omitempty" doc:"When stopping the app, wait for a deployment in progress instead of cancelling it"`
}
