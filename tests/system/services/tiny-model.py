#!/usr/bin/env python3
"""Writes a language model of a few kilobytes in the GGUF format, for tests of servers.

    tests/system/services/tiny-model.py FILE

It has no wisdom: whatever the text, the next token is most likely `yes`, then `no`, and then a letter or digit.
"""

import sys

import gguf
import numpy

WIDTH = 32
# The tokens of possible answers, with their scores.
ANSWERS = {"yes": 20.0, "no": 19.0, **{c: 4.0 - n / 10 for n, c in enumerate("AB012")}}


def vocabulary():
    """Special tokens, one for each byte, and the answers."""
    kinds = gguf.TokenType
    special = [("<unk>", kinds.UNKNOWN), ("<s>", kinds.CONTROL), ("</s>", kinds.CONTROL)]
    return special + [(f"<0x{b:02X}>", kinds.BYTE) for b in range(256)] + [(t, kinds.NORMAL) for t in ANSWERS]


def main(path):
    tokens = vocabulary()
    model = gguf.GGUFWriter(path, "llama")
    model.add_name("tiny")
    model.add_context_length(8192)
    model.add_embedding_length(WIDTH)
    model.add_block_count(1)
    model.add_feed_forward_length(WIDTH)
    model.add_head_count(1)
    model.add_head_count_kv(1)
    model.add_rope_dimension_count(WIDTH)
    model.add_layer_norm_rms_eps(1e-5)
    model.add_tokenizer_model("llama")
    model.add_token_list([text.encode() for text, _ in tokens])
    model.add_token_scores([0.0] * len(tokens))
    model.add_token_types([kind for _, kind in tokens])
    model.add_bos_token_id(1)
    model.add_eos_token_id(2)
    model.add_unk_token_id(0)

    # Each token has the same embedding, and the layer adds nothing to it. So the scores are always the same.
    def matrix(rows, value=0.0):
        return numpy.full((rows, WIDTH), value, dtype=numpy.float32)

    output = matrix(len(tokens))
    for row, (text, _) in enumerate(tokens):
        output[row] = ANSWERS.get(text, 0.0) / WIDTH
    model.add_tensor("token_embd.weight", matrix(len(tokens), 1.0))
    model.add_tensor("output.weight", output)
    model.add_tensor("output_norm.weight", numpy.ones(WIDTH, dtype=numpy.float32))
    for name in "attn_norm", "ffn_norm":
        model.add_tensor(f"blk.0.{name}.weight", numpy.ones(WIDTH, dtype=numpy.float32))
    for name in "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down":
        model.add_tensor(f"blk.0.{name}.weight", matrix(WIDTH))
    model.write_header_to_file()
    model.write_kv_data_to_file()
    model.write_tensors_to_file()
    model.close()


if __name__ == "__main__":
    main(sys.argv[1])
