"""Runs the comparison with three Erlang nodes, and prints the result."""
import asyncio

from talk.beam.nodes import Beam


async def main():
    beam = Beam(tick_s=2)
    print(beam.course.state)
    beam.begin()
    await beam.ended()
    course = beam.course
    print(course.state, course.tick_s, course.release.isdigit(), repr(course.trouble))
    print([(notice.gone, notice.who, notice.known) for notice in (course.kill, course.stop)], course.stop.after_s > 1)
    await beam.stop()


asyncio.run(main())
