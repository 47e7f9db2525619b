"""The client and the worker for Temporal in bench_temporal.py.

Usage: temporal_client.py ADDRESS WORKFLOWS OUTSTANDING TASKS
"""
import asyncio
import datetime
import sys
import uuid

# pylint: disable=import-error
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

QUEUE = "bench"


@activity.defn
async def add(number: int) -> int:
    return number + 1


@workflow.defn
class Sequence:
    @workflow.run
    async def run(self, tasks: int) -> int:
        number = 0
        for _ in range(tasks):
            number = await workflow.execute_activity(
                add, number, start_to_close_timeout=datetime.timedelta(minutes=5)
            )
        return number


async def main(address, count, outstanding, tasks):
    client = await Client.connect(address)

    async def start(first):
        for _ in range(first, count, outstanding):
            result = await client.execute_workflow(
                Sequence.run, tasks, id=str(uuid.uuid4()), task_queue=QUEUE
            )
            assert result == tasks, result

    async with Worker(client, task_queue=QUEUE, workflows=[Sequence], activities=[add],
                      workflow_runner=UnsandboxedWorkflowRunner()):  # fmt: skip
        await asyncio.gather(*map(start, range(outstanding)))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], *map(int, sys.argv[2:])))
