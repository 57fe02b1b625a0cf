/*
 * The model of model/protocols/src/kip320 for SPIN, with the same states and the same steps. specs/kip320.md has the clauses.
 *
 * It is written for SPIN's speed: one process, a d_step for each step, and the invariants evaluated once in each state.
 * Replicas and epochs count from 1, and 0 is none. An ISR has a bit for each of the three replicas.
 */

#define LOG_SIZE 2
#define RECORDS 2
#define EPOCHS 3

/* A record is its id times 16, plus its epoch. The log is 0 from its end on. */
typedef Replica {
    byte entry[LOG_SIZE];
    byte end_offset, high_watermark, epoch, leader, isr
}
Replica replicas[3];

/* The quorum, and the LeaderAndIsr request of each epoch: its leader times 16, plus its ISR. */
byte quorum_epoch, quorum_leader, quorum_isr = 7, records;
byte requests[EPOCHS];

#define R(r) replicas[(r) - 1]
#define BIT(r) (1 << ((r) - 1))
#define HAS(set, r) (((set) & BIT(r)) != 0)
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define LEADER_OF(e) (requests[e - 1] >> 4)
#define LEADS(r) (R(r).leader == r)
#define IS_TRUE_LEADER(r) (r != 0 && LEADS(r) && R(r).epoch == quorum_epoch)
#define FOLLOWS(f, l) (R(f).leader == l && R(f).epoch == R(l).epoch)
#define ACKNOWLEDGED(l, f) (!HAS(R(l).isr, f) || R(f).end_offset > R(l).high_watermark && FOLLOWS(f, l))
#define COMMITTED_IN_OWN_EPOCH(l) (R(l).high_watermark == R(l).end_offset || (R(l).entry[R(l).high_watermark] & 15) == R(l).epoch)

/* kip320/safety/1 and kip320/safety/2 are about the two ISRs; kip320/safety/3 is the last condition. */
#define AGREES_AT(l, f, at) (R(l).high_watermark <= at || R(l).entry[at] != 0 && R(l).entry[at] == R(f).entry[at])
#define HAS_COMMITTED(l, f) (!HAS(quorum_isr | R(l).isr, f) || AGREES_AT(l, f, 0) && AGREES_AT(l, f, 1))
#define SAFE(l) (!LEADS(l) || R(l).high_watermark == 0 || HAS_COMMITTED(l, 1) && HAS_COMMITTED(l, 2) && HAS_COMMITTED(l, 3))
#define INVARIANTS (SAFE(1) && SAFE(2) && SAFE(3) && (quorum_leader == 0 || HAS(quorum_isr, quorum_leader)))

inline send_request() {
    requests[quorum_epoch] = quorum_leader << 4 | quorum_isr;
    quorum_epoch++
}

/* kip320/controller/1 */
inline elect(r) {
    d_step { quorum_epoch < EPOCHS && HAS(quorum_isr, r) && quorum_leader != r -> quorum_leader = r; send_request() }
}

/* kip320/controller/2, kip320/controller/3 */
inline fail(r) {
    d_step {
        quorum_epoch < EPOCHS && (HAS(quorum_isr, r) || quorum_leader == r) ->
        quorum_isr = (quorum_leader == r && quorum_isr == BIT(r) -> quorum_isr : quorum_isr & ~BIT(r));
        quorum_leader = (quorum_leader == r -> 0 : quorum_leader);
        send_request()
    }
}

/* kip320/role/1, kip320/role/2, kip320/follower/1. A leader agrees with itself, so it truncates nothing. */
inline apply_request(r, e) {
    d_step {
        R(r).epoch < e && LEADER_OF(e) != 0 && (LEADER_OF(e) == r || R(LEADER_OF(e)).epoch == e) ->
        R(r).epoch = e;
        R(r).leader = LEADER_OF(e);
        R(r).isr = requests[e - 1] & 15;
        do
        :: R(r).end_offset > 0 && R(r).entry[R(r).end_offset - 1] != R(LEADER_OF(e)).entry[R(r).end_offset - 1] ->
            R(r).end_offset--;
            R(r).entry[R(r).end_offset] = 0
        :: else -> break
        od;
        R(r).high_watermark = MIN(R(r).high_watermark, R(r).end_offset)
    }
}

/* kip320/leader/1 */
inline append(l) {
    d_step {
        LEADS(l) && records < RECORDS && R(l).end_offset < LOG_SIZE ->
        records++;
        R(l).entry[R(l).end_offset] = records << 4 | R(l).epoch;
        R(l).end_offset++
    }
}

/* kip320/leader/2 */
inline advance_high_watermark(l) {
    d_step {
        LEADS(l) && R(l).end_offset > R(l).high_watermark && ACKNOWLEDGED(l, 1) && ACKNOWLEDGED(l, 2) && ACKNOWLEDGED(l, 3) ->
        R(l).high_watermark++
    }
}

/* kip320/leader/3 */
inline shrink_isr(l, f, reason) {
    d_step { IS_TRUE_LEADER(l) && HAS(R(l).isr, f) && reason -> R(l).isr = R(l).isr & ~BIT(f); quorum_isr = R(l).isr }
}

/* kip320/leader/4 */
inline expand_isr(l, f) {
    d_step {
        IS_TRUE_LEADER(l) && !HAS(R(l).isr, f) && FOLLOWS(f, l) && R(f).end_offset >= R(l).high_watermark && COMMITTED_IN_OWN_EPOCH(l) ->
        R(l).isr = R(l).isr | BIT(f);
        quorum_isr = R(l).isr
    }
}

/* kip320/follower/2 */
#define SOURCE(f) R(R(f).leader)
inline fetch(f) {
    d_step {
        R(f).leader != 0 && SOURCE(f).epoch == R(f).epoch && R(f).end_offset < SOURCE(f).end_offset ->
        R(f).entry[R(f).end_offset] = SOURCE(f).entry[R(f).end_offset];
        R(f).end_offset++;
        R(f).high_watermark = MIN(SOURCE(f).high_watermark, R(f).end_offset)
    }
}

/* Only the quorum's leader can change the ISR, so those steps are listed by follower. */
#define STEPS_OF(r) \
    :: elect(r) \
    :: fail(r) \
    :: apply_request(r, 1) \
    :: apply_request(r, 2) \
    :: apply_request(r, 3) \
    :: append(r) \
    :: advance_high_watermark(r) \
    :: shrink_isr(quorum_leader, r, (!FOLLOWS(r, quorum_leader))) \
    :: shrink_isr(quorum_leader, r, (R(r).end_offset < R(quorum_leader).end_offset)) \
    :: expand_isr(quorum_leader, r) \
    :: fetch(r)

active proctype partition() {
end:
    do
    STEPS_OF(1)
    STEPS_OF(2)
    STEPS_OF(3)
    :: !INVARIANTS -> assert(false)
    od
}
