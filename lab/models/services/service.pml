/* One execution of a call, in any replica of its service. A request that was sent may arrive at any time, and any number of times. */

#define IS_NEXT (e == count && count < (FOUR_EXECUTIONS -> 4 : 3))
/* The ticket expires long before the watermark passes the txid. */
#define MAY_BEGIN (IS_NEXT && (!watermark || LATE || TICKET_NEVER_EXPIRES))
#define TICKET_NAMES_SERVICE_1 (!lacksService || UNNAMED_SERVICE_JOINS)
#define MAY_BEGIN_BELOW(f) (MAY_BEGIN && TICKET_NAMES_SERVICE_1 && executions[f].call == first)
#define HAS_SAME_GID(f) (IS_PREPARED(f) && NUMBER(f) == NUMBER(e))
#define PARENT executions[E.parent]

inline begin(itsCall, itsSlot, itsParent) {
  count++; E.call = itsCall; E.slot = itsSlot; E.parent = itsParent; E.phase = working; E.branch = open;
  if
  :: itsCall == first -> printf("service 0 begins execution %d of the first call\n", e)
  :: itsCall == nested -> printf("service 1 begins execution %d of the call that execution %d has made\n", e, itsParent)
  :: itsCall == second -> printf("service 1 begins execution %d of the second call, in slot %d\n", e, itsSlot)
  fi
}

proctype execution(byte e) provided (!isOver) {
  do
  :: d_step { MAY_BEGIN && (sentFirst || UNSIGNED_TICKET) -> begin(first, 0, 0) }
  :: d_step { MAY_BEGIN_BELOW(0) -> begin(nested, 1, 0) }
  :: d_step { MAY_BEGIN_BELOW(1) -> begin(nested, 1, 1) }
  :: d_step { MAY_BEGIN_BELOW(2) -> begin(nested, 1, 2) }
  /* The caller reuses a slot that no accepted report has used, although another execution may have. */
  :: d_step { MAY_BEGIN && TICKET_NAMES_SERVICE_1 && sentSecond -> begin(second, (isSlotTaken -> 2 : 1), 0) }

  /* The handler ends. */
  :: d_step {
       E.branch == open && !ANY(HAS_SAME_GID) ->
       E.branch = prepared; E.hasWritten = true; E.phase = (E.phase == working -> voted : E.phase);
       printf("service %d prepares execution %d\n", SERVICE(e), e)
     }
  :: d_step {
       E.branch == open && E.phase == working ->
       E.branch = readOnly; E.phase = joined; printf("service %d reports execution %d, which only read\n", SERVICE(e), e)
     }
  :: d_step {
       E.phase == voted || (REPORT_BEFORE_PREPARE && E.phase == working) ->
       E.phase = joined; E.hasWritten = true; printf("service %d reports execution %d\n", SERVICE(e), e)
     }
  /* Its rollback of a prepared branch may arrive late, or never. The same goes for a replica that dies. */
  :: d_step {
       E.phase == working || E.phase == voted || (E.phase == joined && (E.branch == open || ROLLBACK_AFTER_REPORT)) ->
       E.phase = failed; E.branch = (E.branch == open -> aborted : E.branch); abandoned = abandoned | OWN(e);
       printf("service %d gives up execution %d\n", SERVICE(e), e)
     }

  /* The response arrives. */
  :: d_step { E.phase == joined && E.call == awaited -> acceptReport(e) }
  :: d_step { E.phase == failed && E.call == awaited -> noteFailure(e) }
  :: d_step {
       E.phase == joined && E.call == nested && PARENT.phase == working && PARENT.below == 0 ->
       PARENT.below = BIT(e); printf("service 0 accepts the report of execution %d\n", e)
     }

  /* A commit or a rollback arrives. */
  :: d_step { IS_PREPARED(e) && (RECOVERY_COMMITS(e) || (deciding == committed && IS_LISTED(e))) -> commit(e) }
  :: d_step { IS_PREPARED(e) && (RECOVERY_ROLLS_BACK(e) || (abandoned & BIT(NUMBER(e)))) -> rollBack(e) }

  :: d_step {
       SERVICE_RESTORED && E.branch == committed ->
       E.branch = prepared; printf("service %d is restored, and execution %d is prepared again\n", SERVICE(e), e)
     }
  od
}
