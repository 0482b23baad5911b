/*
 * Lets a commit finish its wait for a standby, although the client cancels it, as drivers do after a query timeout.
 *
 * PostgreSQL cannot undo a commit at that point. So it would end the wait and report a success, with a row that only one
 * host has. It has no setting against that. A cancel arrives as SIGINT, and this library blocks that signal during a commit.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "tcop/utility.h"

PG_MODULE_MAGIC;

void _PG_init(void);

static bool is_committing;
static ProcessUtility_hook_type run_utility;

static void mask_cancels(int how)
{
    sigset_t cancel;

    sigemptyset(&cancel);
    sigaddset(&cancel, SIGINT);
    sigprocmask(how, &cancel, NULL);
}

static void begin_commit(void)
{
    mask_cancels(SIG_BLOCK);
    is_committing = true;
    /* An earlier cancel would end the wait too. Here it still rolls the transaction back. */
    CHECK_FOR_INTERRUPTS();
}

static void end_commit(void)
{
    if (!is_committing)
        return;
    is_committing = false;
    mask_cancels(SIG_UNBLOCK);
    /* A procedure continues after its commit, so the cancel ends it. Each other statement has succeeded, and must not fail now. */
    if (ActivePortal == NULL)
        QueryCancelPending = false;
}

static void follow_transaction(XactEvent event, void *unused pg_attribute_unused())
{
    if (event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_PRE_PREPARE)
        end_commit();
    /* A transaction without an id has written no row, and does not wait. */
    else if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
        begin_commit();
}

/* The end of a prepared transaction also waits for a standby, and has no event. */
static void follow_utility(PlannedStmt *plan, const char *text, bool is_read_only, ProcessUtilityContext context,
                           ParamListInfo parameters, QueryEnvironment *environment, DestReceiver *receiver, QueryCompletion *result)
{
    if (IsA(plan->utilityStmt, TransactionStmt)) {
        TransactionStmtKind kind = castNode(TransactionStmt, plan->utilityStmt)->kind;

        if (kind == TRANS_STMT_COMMIT_PREPARED || kind == TRANS_STMT_ROLLBACK_PREPARED)
            begin_commit();
    }
    run_utility(plan, text, is_read_only, context, parameters, environment, receiver, result);
}

void _PG_init(void)
{
    RegisterXactCallback(follow_transaction, NULL);
    run_utility = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
    ProcessUtility_hook = follow_utility;
}
