/* The client, and the statements that it has sent. Each may arrive at any later time, or never. */

proctype client() {
  do
  :: d_step { isOffered && !isClaimed && !isForeign -> isClaimed = true; printf("client learns that its claim is recorded\n") }
  :: d_step {
       !prepareSent && deciding == open && (isClaimed || PREPARE_UNCLAIMED) && !gaveUp ->
       prepareSent = true; insert = (isClaimed -> sent : none);
       printf("client sends PREPARE and the insert\n")
     }
  :: d_step {
       !commitSent && !gaveUp && voted[0] && (voted[1] || DECIDE_BEFORE_VOTES) &&
       (insert == done || (insert == refused && DECIDE_WITHOUT_ROW)) ->
       commitSent = true; printf("client sends COMMIT\n")
     }
  :: d_step { deciding == committed && !saidCommitted -> saidCommitted = true; printf("client gets the answer to COMMIT\n") }
  :: d_step {
       !gaveUp && (!commitSent || wasRefused || ROLLBACK_WITHOUT_ANSWER) ->
       gaveUp = true; saidAborted = true; printf("client rolls back\n")
     }
  od
}

/* The session of the deciding branch. */
proctype session() {
  do
  :: d_step { RUNNING -> deciding = aborted; printf("tables %d: the deciding branch is rolled back\n", at) }
  /* The server refuses the COMMIT, or reports that it has terminated the session. The rollback may have come long before. */
  :: d_step {
       commitSent && !wasRefused && (RUNNING || deciding == aborted || (TERMINATED_AFTER_COMMIT && deciding == committed)) ->
       deciding = (RUNNING -> aborted : deciding); wasRefused = true;
       printf("tables %d refuse the COMMIT\n", at)
     }
  :: d_step {
       insert == sent && deciding == open && (tables[at].server == tables[expected].server || INSERT_ON_ANY_SERVER) ->
       if
       :: tables[at].row != none -> insert = refused; printf("tables %d refuse the commit row\n", at)
       :: else ->
          insert = done; printf("tables %d: the commit row is inserted\n", at);
          if :: INSERT_OUTSIDE_BRANCH -> tables[at].row = committed :: else -> deciding = holding fi
       fi
     }
  :: d_step {
       commitSent && RUNNING ->
       if :: deciding == holding -> tables[at].row = committed; rowWasRead = true :: else fi;
       misjudged = misjudged || presumed;
       tables[at].hasWork = true;
       deciding = (SYNCHRONOUS -> visible : committed);
       printf("tables %d: the deciding branch commits\n", at)
     }
  :: d_step { deciding == visible -> deciding = committed; printf("tables %d: the standby has the commit\n", at) }
  od
}

proctype database(bit i) {
  do
  :: d_step { branch[i] == open -> branch[i] = aborted; printf("database %d rolls back its open branch\n", i) }
  :: d_step { branch[i] == open && prepareSent -> branch[i] = prepared; voted[i] = true; printf("database %d prepares\n", i) }
  :: d_step { branch[i] == prepared && saidCommitted -> branch[i] = committed; printf("database %d commits\n", i) }
  :: d_step {
       branch[i] == prepared && (saidAborted || (saidForgotten && ROLLBACK_FORGOTTEN)) ->
       branch[i] = aborted; printf("database %d rolls back\n", i)
     }
  :: d_step { RESTORE_PARTICIPANT && branch[i] == committed && listed[i] -> branch[i] = prepared; printf("database %d is restored\n", i) }
  :: d_step {
       CLEAN_UP && !listed[i] && (rowWasRead || LIST_BEFORE_READ) &&
       (branch[i] != prepared || DELETE_BY_AGE || (SKIP_UNLISTED_DATABASE && i == 1)) ->
       listed[i] = true; printf("cleaner finds no branch in database %d\n", i)
     }
  od
}
