package cell

import (
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// Rhythms of a member.
const (
	fetchSpread     = 500 * time.Millisecond  // over which a cell fetches what was announced
	offerLead       = 500 * time.Millisecond  // that a member waits for an offer before it fetches; less below 100 members
	retryFetch      = 50 * time.Millisecond   // until the next member is asked, doubled each time
	patientMax      = 500 * time.Millisecond  // between two rounds of asking members that answer and have no news
	pollEvery       = time.Minute             // that a member asks for news which it has not heard of; a quarter more or less
	moveSpread      = 20 * time.Second        // over which those who have moved to another cell notice
	moveAgain       = 30 * time.Second        // until a member that was told so asks again for its new cell
	reportSpread    = 900 * time.Millisecond  // over which a cell reports to a new speaker
	tellAfter       = 1200 * time.Millisecond // from when a speaker begins until it speaks: it has heard its cell then
	stateWithin     = 100 * time.Millisecond  // between a change of state and the cell's report, and between two reports
	recallAfter     = time.Minute             // that members have not reported, until all are asked to; doubled each time
	recallMost      = 16 * time.Minute
	backoffMin      = 250 * time.Millisecond
	backoffMax      = 15 * time.Second
	reportBackoff   = 2 * time.Second // most, between two tries to report
	progressRest    = 16              // times what the last post took, before progress is posted: a slow speaker gets less work
	maxProgressRest = 15 * time.Second
	muteAfter       = 10 * time.Second // that a relay reaches no server, until it stands back
	probeEvery      = 30 * time.Second // that it tries again
	busyPatience    = 30 * time.Second // with busy members, until a server is asked too
	rotateAgain     = 5 * time.Second
)

// Bounds.
const (
	treeFanOut        = 8                                        // members to which one offers news
	maxOffers         = 2*treeFanOut + rpc.CellRelays + maxPulls // in flight
	fewMembers        = 30                                       // below which fetchSpread and stateWithin get no shorter
	manyMembers       = 1000                                     // from which they hold in full
	muteFailures      = 4                                        // attempts in a row, at servers in turn, before a relay stands back
	maxMuted          = 6                                        // members that stand back; with more it is the servers that are not there
	peerTries         = 3                                        // members asked for news in a round
	patientRounds     = 8                                        // of members that answer and have none, before a server is asked: about 6 s
	maxServers        = 32                                       // of a region, that are remembered
	maxStrayApps      = 256                                      // without a goal that the speaker knows, of which it keeps reports
	maxReportsPerPost = 256                                      // to the speaker; further ones follow in the next post
	maxKeptPerApp     = 64                                       // releases in one machine's report
	maxUserBytes      = 32                                       // of a user's name
	maxHeldPerApp     = 16                                       // releases in a cell's report
	maxMachineBytes   = 1 << 44                                  // that a machine may say it moved for one goal
	maxAccusedPerApp  = 256                                      // sources that machines distrust, counted one by one
	recountMachines   = 2000                                     // whose counts may be recountAfter old
	recountAfter      = 500 * time.Millisecond
)
